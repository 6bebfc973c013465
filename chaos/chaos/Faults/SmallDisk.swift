// A master's store on a small ext4 file system of its own, in a file below `.tern/chaos`: it can lose power, hang and
// be full without the machine's disk. The store is moved there before the first fault and back after the last one,
// while the master is stopped.
import Drill
import Glibc
import System

struct SmallDisk: Sendable {
    static let megabytes = 768
    let cluster: DevelopmentCluster
    let master: String

    private var image: String { "\(cluster.work)/\(master).img" }
    private var store: String { cluster.store(master) }
    private var aside: String { "\(cluster.work)/\(master)-store" }

    static var isPossible: Bool { Files.exists("/dev/loop-control") && Subprocess.find("mkfs.ext4") != nil }

    var isMounted: Bool { Files.isMountPoint(store) }

    func moveIn() async throws {
        guard !isMounted else { return }
        try await cluster.end(master)
        let script = """
            set -e
            truncate -s \(Self.megabytes)M '\(image)'; mkfs.ext4 -q -F -m 0 '\(image)'
            mv '\(store)' '\(aside)'; mkdir -m 700 '\(store)'; mount -o loop '\(image)' '\(store)'
            cp -a '\(aside)'/. '\(store)'/; rm -rf '\(aside)'; sync -f '\(store)'
            """
        try await cluster.run(["sh", "-c", script])
        try await cluster.start(master)
    }

    func moveOut() async throws {
        guard isMounted else { return }
        try await cluster.end(master)
        let script = """
            set -e
            rm -f '\(store)/filler'; cp -a '\(store)' '\(aside)'; umount '\(store)'; rmdir '\(store)'
            mv '\(aside)' '\(store)'; rm -rf '\(store)/lost+found'; rm -f '\(image)'
            """
        try await cluster.run(["sh", "-c", script])
        try await cluster.start(master)
    }

    /// From now on no write reaches the disk, not even the journal's: what was not synced is lost.
    func cutPower() throws {
        let directory = open(store, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        defer { close(directory) }
        var withoutFlush: UInt32 = 2
        // EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH
        guard directory >= 0, ioctl(directory, 0x8004_587d, &withoutFlush) == 0 else {
            throw ChaosError("the power of \(store) cannot be cut: \(String(cString: strerror(errno)))")
        }
    }

    /// The disk as it is after a power cut. Hosts that were started meanwhile still have the file system that was shut
    /// down among their mounts, and the kernel would give it again: hence a copy of the image.
    func mountAgain() async throws {
        let script = """
            set -e
            umount '\(store)'
            cp --sparse=always '\(image)' '\(image).new'; mv '\(image).new' '\(image)'
            mount -o loop '\(image)' '\(store)'
            """
        try await cluster.run(["sh", "-c", script])
        for host in cluster.masters + cluster.workers where host != master {
            // Frees the loop device; a host that does not run has no mounts.
            _ = try await cluster.attempt([cluster.binary, "host", host, "--", "umount", store])
        }
    }

    /// A fault of a disk must never strike the machine's own.
    func requireMounted() throws {
        guard isMounted else { throw ChaosError("the store of \(master) has no disk of its own") }
    }
}
