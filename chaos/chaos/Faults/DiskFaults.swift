// Faults of disks and of data at rest. All but the last need a master's store on a `SmallDisk`.
import ChaosCore
import Glibc
import System

/// Silence on the network, then death; the disk loses what was not synced.
struct PowerCut: Fault {
    let site: FaultSite
    init(_ site: FaultSite) { self.site = site }

    func strike() async throws {
        try await site.each { host in
            let disk = SmallDisk(cluster: site.cluster, master: host)
            let hasDisk = host.hasPrefix("m") && disk.isMounted
            if hasDisk { try disk.cutPower() }
            try await site.cluster.tern("kill", "--power", host)
            if hasDisk { try await disk.mountAgain() }
        }
    }

    func heal() async throws { try await site.each { try await site.cluster.start($0) } }
}

/// Writes and syncs of the store hang for one of `seconds`, then pass for 100 ms, and so on.
struct SlowDisk: Fault {
    let site: FaultSite
    let seconds: String
    init(_ site: FaultSite) { self.init(site, seconds: "0.2") }
    init(_ site: FaultSite, seconds: String) { (self.site, self.seconds) = (site, seconds) }

    private func pidFile(_ host: String) -> String { "\(site.cluster.work)/slow-\(host).pid" }

    func strike() async throws {
        try await site.each { host in
            try SmallDisk(cluster: site.cluster, master: host).requireMounted()
            // Asked to end, it ends after the next thaw.
            let script = """
                trap 'ends=1' TERM
                while [ -z "$ends" ] && fsfreeze -f "$0"; do
                    sleep $(shuf -n 1 -e \(seconds)); fsfreeze -u "$0" || exit; sleep 0.1
                done
                """
            let pid = try Subprocess.launch(
                ["sh", "-c", script, site.cluster.store(host)], log: "\(site.cluster.work)/slow.log")
            try Files.write("\(pid)", to: pidFile(host))
        }
    }

    func heal() async throws {
        try await site.each { host in
            guard let pid = pid_t(try Files.text(pidFile(host))), pid > 1, !Subprocess.hasEnded(pid) else {
                throw ChaosError("the disk of \(host) was not slow all the time: see \(site.cluster.work)/slow.log")
            }
            Glibc.kill(pid, SIGTERM)
            let deadline = monotonicMilliseconds() + 10_000
            while !Subprocess.hasEnded(pid) {
                guard monotonicMilliseconds() < deadline else { throw ChaosError("the disk of \(host) does not thaw") }
                try await Task.sleep(for: .milliseconds(20))
            }
        }
    }
}

/// No write or sync of the store ends.
struct HungDisk: Fault {
    let site: FaultSite
    init(_ site: FaultSite) { self.site = site }

    func strike() async throws {
        try await site.each { host in
            try SmallDisk(cluster: site.cluster, master: host).requireMounted()
            try await site.cluster.run(["fsfreeze", "-f", site.cluster.store(host)])
        }
    }

    func heal() async throws {
        try await site.each { try await site.cluster.run(["fsfreeze", "-u", site.cluster.store($0)]) }
    }
}

/// Takes all free space of the store's disk.
struct FullDisk: Fault {
    let site: FaultSite
    init(_ site: FaultSite) { self.site = site }

    func strike() async throws {
        // Larger and smaller pieces until nothing fits any more.
        let script = """
            for size in 64M 8M 1M 64K 4K; do
              while fallocate -o $(stat -c %s filler 2>/dev/null || echo 0) -l $size filler 2>/dev/null; do :; done
            done; [ -s filler ]
            """
        try await site.each { host in
            try SmallDisk(cluster: site.cluster, master: host).requireMounted()
            try await site.cluster.run(["env", "-C", site.cluster.store(host), "sh", "-c", script])
        }
    }

    func heal() async throws { try await site.each { try Files.remove("\(site.cluster.store($0))/filler") } }
}

/// Stops a master and changes one byte of its store.
struct Corruption: Fault {
    let site: FaultSite
    init(_ site: FaultSite) { self.site = site }

    func strike() async throws {
        try await site.each { host in
            try await site.cluster.tern("kill", host)
            try flipByte(below: site.cluster.store(host))
        }
    }

    func heal() async throws { try await site.each { try await site.cluster.start($0) } }

    private func flipByte(below folder: String) throws {
        var generator = SeededGenerator(seed: site.seed)
        let files = files(below: folder).filter { (Files.status($0)?.size ?? 0) >= 4096 }
        guard let path = files.randomElement(using: &generator), let size = Files.status(path)?.size else {
            throw ChaosError("\(folder) has no file of 4 KiB")
        }
        let file = open(path, O_RDWR | O_CLOEXEC)
        guard file >= 0 else { throw FileError("open", path) }
        defer { close(file) }
        let place = off_t(Int64.random(in: 0..<Int64(size), using: &generator))
        var byte: UInt8 = 0
        guard pread(file, &byte, 1, place) == 1 else { throw FileError("read", path) }
        byte ^= 0x20
        guard pwrite(file, &byte, 1, place) == 1, fsync(file) == 0 else { throw FileError("write", path) }
    }

    private func files(below folder: String) -> [String] {
        Files.names(in: folder).flatMap { name -> [String] in
            let path = "\(folder)/\(name)"
            return Files.isRealDirectory(path) ? files(below: path) : [path]
        }
    }
}
