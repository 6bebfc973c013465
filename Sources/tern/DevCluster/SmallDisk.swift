// A master's store on a small ext4 file system of its own, in a file below `.tern/faults`: it can lose power, hang and
// be full without the machine's disk. While that file exists it has the store, so an interrupted move loses nothing.
import Glibc
import Program
import System

struct SmallDisk {
    private static let megabytes: Int = 768
    /// FIFREEZE, FITHAW and EXT4_IOC_SHUTDOWN
    private static let (freezing, thawing, shutting): (UInt, UInt, UInt) = (0xc004_5877, 0xc004_5878, 0x8004_587d)
    let layout: Layout
    let master: Host

    var store: String { "\(layout.data(master))/store" }
    private var image: String { "\(layout.faults)/\(master.name).img" }

    var exists: Bool { Files.exists(image) }
    var isMounted: Bool { exists && Files.isMountPoint(store) }

    /// The master must be stopped.
    func moveIn() throws {
        try shell(
            """
            rm -f "$image.new"; truncate -s \(Self.megabytes)M "$image.new"
            mkfs.ext4 -q -F -m 0 -d "$store" "$image.new"; sync "$image.new"; mv "$image.new" "$image"
            sync -f "$image"; find "$store" -mindepth 1 -delete; mount -o loop "$image" "$store"; chmod 700 "$store"
            """)
    }

    /// The master must be stopped.
    func moveOut() throws {
        try thaw()
        try shell(
            """
            mkdir -p "$store"; mountpoint -q "$store" || mount -o loop "$image" "$store"
            rm -rf "$store/filler" "$store/lost+found" "$image.out"; cp -a "$store" "$image.out"; umount "$store"
            rm -rf "$store" "$store.mount"; mv "$image.out" "$store"; sync -f "$store"
            rm -f "$image" "$image.new"; sync -f "$store"
            """)
    }

    /// No write or sync ends until `thaw`.
    func freeze() throws { try control(Self.freezing, "freeze") }

    func thaw() throws {
        guard isMounted else { return }
        // EINVAL says that it is not frozen.
        do { try control(Self.thawing, "thaw") } catch let error as FileError where error.code == EINVAL { return }
    }

    /// From now on no write reaches the disk, not even the journal's: what was not synced is lost.
    func cutPower() throws { try control(Self.shutting, "cut the power of", flags: 2) }

    /// The disk as it is after a power cut. Hosts that were started meanwhile still have the file system that was shut
    /// down among their mounts, and the kernel would give it again: hence a copy of the image.
    func mountAgain() throws {
        try shell(
            """
            ! mountpoint -q "$store" || umount "$store"
            cp --sparse=always "$image" "$image.new"; sync "$image.new"; mv "$image.new" "$image"
            mount -o loop "$image" "$store"
            """)
        for process in layout.hosts.map({ HostProcess(layout: layout, host: $0) }) {
            // Frees the loop device. A host that was started before the mount does not have it.
            if let words = Result(catching: { try process.entering(["umount", store]) }).success {
                commandSucceeds(words)
            }
        }
    }

    /// A fault of a disk must never strike the machine's own.
    func requireMounted() throws {
        guard isMounted else { throw CommandFailure("the store of \(master.name) has no disk of its own") }
    }

    /// Runs lines of shell that have the variables `store` and `image`.
    func shell(_ script: String) throws {
        try FaultSite.run(["sh", "-ec", "store=$0 image=$1\n\(script)", store, image])
    }

    private func control(_ request: UInt, _ verb: String, flags: UInt32 = 0) throws {
        let directory = open(store, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard directory >= 0 else { throw FileError("open", store) }
        defer { close(directory) }
        // The open directory keeps the disk mounted from here on.
        try requireMounted()
        guard Files.status("/proc/self/fd/\(directory)")?.device != Files.status(layout.data(master))?.device else {
            throw CommandFailure("the store of \(master.name) has just left its own disk")
        }
        var flags = flags
        guard ioctl(directory, request, &flags) == 0 else { throw FileError(verb, store) }
    }
}
