// The file layout of cgroup v1: one hierarchy per controller, with every cgroup created in each of them.
import CRI
import System

struct CgroupV1: CgroupLayout {
    let mount: String

    /// The cgroup v1 hierarchies. `unified` is the v2 hierarchy that systemd adds, in which runc also creates cgroups.
    private static let controllers = [
        "cpu", "cpuacct", "cpuset", "memory", "pids", "devices", "freezer", "blkio", "systemd", "hugetlb", "unified"
    ]

    /// `cpuacct.stat` counts in hundredths of a second.
    private static let nanosecondsPerTick: Int64 = 10_000_000

    var hierarchies: [String] { Self.controllers.map { "\(mount)/\($0)" }.filter(Files.isDirectory) }

    func processDirectory(_ group: String) -> String { "\(mount)/cpuacct\(group)" }

    /// The writes that a new cpuset cgroup needs: it has no CPUs or memory nodes until they are copied from its parent.
    func setupWrites(_ directory: String) throws(FileError) -> [(path: String, value: String)] {
        guard directory.hasPrefix("\(mount)/cpuset/") else { return [] }
        var values: [(String, String)] = []
        for file in ["cpuset.cpus", "cpuset.mems"] {
            let current = try Files.text(directory + "/" + file)
            guard current.allSatisfy(\.isWhitespace) else { continue }
            values.append((directory + "/" + file, try Files.text(Files.parent(of: directory) + "/" + file)))
        }
        return values
    }

    /// A value of 0 in `resources` leaves the limit unchanged; a CPU quota or memory limit of -1 removes it.
    func limitWrites(_ group: String, _ resources: ContainerResources) -> [(path: String, value: String)] {
        var values: [(String, String)] = []
        let (cpu, memory) = ("\(mount)/cpu\(group)", "\(mount)/memory\(group)")
        if resources.cpuShares > 0 { values.append((cpu + "/cpu.shares", String(resources.cpuShares))) }
        if resources.cpuQuota != 0 {
            if resources.cpuPeriod > 0 { values.append((cpu + "/cpu.cfs_period_us", String(resources.cpuPeriod))) }
            values.append((cpu + "/cpu.cfs_quota_us", String(resources.cpuQuota)))
        }
        if resources.memoryLimitBytes != 0 {
            values.append((memory + "/memory.limit_in_bytes", String(resources.memoryLimitBytes)))
        }
        if resources.processesMax > 0 {
            values.append(("\(mount)/pids\(group)/pids.max", String(resources.processesMax)))
        }
        for (size, bytes) in resources.hugePages {
            values.append(("\(mount)/hugetlb\(group)/hugetlb.\(size).limit_in_bytes", String(bytes)))
        }
        return values
    }

    func memoryLimitFile(_ group: String) -> String { "\(mount)/memory\(group)/memory.limit_in_bytes" }

    func usage(_ group: String) throws(FileError) -> CgroupUsage? {
        let (cpu, accounting) = ("\(mount)/cpu\(group)", "\(mount)/cpuacct\(group)")
        guard Files.isDirectory(accounting) else { return nil }
        var usage = CgroupUsage()
        usage.cpuNanoseconds = try CgroupFile.number(accounting + "/cpuacct.usage") ?? 0
        let ticks = try CgroupFile.table(accounting + "/cpuacct.stat")
        usage.userNanoseconds = (ticks["user"] ?? 0) &* Self.nanosecondsPerTick
        usage.systemNanoseconds = (ticks["system"] ?? 0) &* Self.nanosecondsPerTick
        let periods = try CgroupFile.table(cpu + "/cpu.stat")
        usage.periods = periods["nr_periods"] ?? 0
        usage.throttledPeriods = periods["nr_throttled"] ?? 0
        usage.throttledNanoseconds = periods["throttled_time"] ?? 0
        try readMemory("\(mount)/memory\(group)", &usage)
        usage.processes = try CgroupFile.number("\(mount)/pids\(group)/pids.current") ?? 0
        usage.disks = try disks("\(mount)/blkio\(group)")
        return usage
    }

    private func readMemory(_ path: String, _ usage: inout CgroupUsage) throws(FileError) {
        let stat = try CgroupFile.table(path + "/memory.stat")
        usage.memoryBytes = try CgroupFile.number(path + "/memory.usage_in_bytes") ?? 0
        usage.inactiveFileBytes = stat["total_inactive_file"] ?? 0
        usage.activeFileBytes = stat["total_active_file"] ?? 0
        usage.residentBytes = stat["total_rss"] ?? 0
        usage.cacheBytes = stat["total_cache"] ?? 0
        usage.mappedBytes = stat["total_mapped_file"] ?? 0
        usage.swapBytes = stat["total_swap"] ?? 0
        usage.pageFaults = stat["total_pgfault"] ?? 0
        usage.majorPageFaults = stat["total_pgmajfault"] ?? 0
        usage.peakMemoryBytes = try CgroupFile.number(path + "/memory.max_usage_in_bytes") ?? 0
        usage.kernelBytes = try CgroupFile.number(path + "/memory.kmem.usage_in_bytes") ?? 0
        usage.memoryFailures = try CgroupFile.number(path + "/memory.failcnt") ?? 0
        usage.outOfMemoryKills = try CgroupFile.table(path + "/memory.oom_control")["oom_kill"] ?? 0
    }

    /// Reads the I/O counters from lines such as `8:0 Read 4096`.
    private func disks(_ path: String) throws(FileError) -> [CgroupUsage.Disk] {
        var disks: [String: CgroupUsage.Disk] = [:]
        for (file, isBytes) in [("io_service_bytes", true), ("io_serviced", false)] {
            for line in try CgroupFile.lines("\(path)/blkio.throttle.\(file)_recursive") where line.count == 3 {
                guard let value = Int64(line[2]) else { continue }
                let device = String(line[0])
                var disk = disks[device] ?? CgroupUsage.Disk(device: device)
                switch (line[1], isBytes) {
                case ("Read", true): disk.readBytes = value
                case ("Write", true): disk.writtenBytes = value
                case ("Read", false): disk.reads = value
                case ("Write", false): disk.writes = value
                default: continue
                }
                disks[device] = disk
            }
        }
        return disks.values.sorted { $0.device < $1.device }
    }
}
