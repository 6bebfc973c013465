// The file layout of cgroup v2: a single hierarchy, in which each cgroup delegates controllers to its children.
import CRI
import Pods
import System

struct CgroupV2: CgroupLayout {
    let mount: String

    private static let controllers = ["cpu", "memory", "pids", "cpuset", "io"]

    var hierarchies: [String] { [mount] }

    func processDirectory(_ group: String) -> String { mount + group }

    func setupWrites(_ directory: String) throws(FileError) -> [(path: String, value: String)] {
        // Enable the hugetlb controller only if it exists; many kernels lack it.
        let hasHugePages = try Files.text(directory + "/cgroup.controllers").split(separator: " ").contains {
            $0.hasPrefix("hugetlb")
        }
        return (Self.controllers + (hasHugePages ? ["hugetlb"] : [])).map {
            (directory + "/cgroup.subtree_control", "+" + $0)
        }
    }

    /// A value of 0 in `resources` leaves the limit unchanged; a negative CPU quota or memory limit removes it.
    func limitWrites(_ group: String, _ resources: ContainerResources) -> [(path: String, value: String)] {
        var values: [(String, String)] = []
        let path = mount + group
        if resources.cpuShares > 0 {
            values.append((path + "/cpu.weight", String(Resources.weight(shares: resources.cpuShares))))
        }
        if resources.cpuQuota != 0 {
            let quota = resources.cpuQuota > 0 ? String(resources.cpuQuota) : "max"
            let period = resources.cpuPeriod > 0 ? resources.cpuPeriod : Resources.cpuPeriodMicroseconds
            values.append((path + "/cpu.max", "\(quota) \(period)"))
        }
        if resources.memoryLimitBytes != 0 {
            let limit = resources.memoryLimitBytes > 0 ? String(resources.memoryLimitBytes) : "max"
            values.append((path + "/memory.max", limit))
        }
        if resources.processesMax > 0 { values.append((path + "/pids.max", String(resources.processesMax))) }
        for (size, bytes) in resources.hugePages { values.append(("\(path)/hugetlb.\(size).max", String(bytes))) }
        return values
    }

    func memoryLimitFile(_ group: String) -> String { "\(mount)\(group)/memory.max" }

    func usage(_ group: String) throws(FileError) -> CgroupUsage? {
        let path = mount + group
        guard Files.isDirectory(path) else { return nil }
        var usage = CgroupUsage()
        let cpu = try CgroupFile.table(path + "/cpu.stat")
        usage.cpuNanoseconds = (cpu["usage_usec"] ?? 0) &* 1000
        usage.userNanoseconds = (cpu["user_usec"] ?? 0) &* 1000
        usage.systemNanoseconds = (cpu["system_usec"] ?? 0) &* 1000
        usage.periods = cpu["nr_periods"] ?? 0
        usage.throttledPeriods = cpu["nr_throttled"] ?? 0
        usage.throttledNanoseconds = (cpu["throttled_usec"] ?? 0) &* 1000
        try readMemory(path, &usage)
        usage.processes = try CgroupFile.number(path + "/pids.current") ?? 0
        usage.disks = try disks(path)
        usage.cpuPressure = try CgroupFile.pressure(path + "/cpu.pressure")
        usage.memoryPressure = try CgroupFile.pressure(path + "/memory.pressure")
        usage.diskPressure = try CgroupFile.pressure(path + "/io.pressure")
        return usage
    }

    private func readMemory(_ path: String, _ usage: inout CgroupUsage) throws(FileError) {
        let stat = try CgroupFile.table(path + "/memory.stat")
        let events = try CgroupFile.table(path + "/memory.events")
        // The root cgroup has no `memory.current`, so add up its anonymous and file memory.
        usage.memoryBytes =
            try CgroupFile.number(path + "/memory.current") ?? ((stat["anon"] ?? 0) &+ (stat["file"] ?? 0))
        usage.inactiveFileBytes = stat["inactive_file"] ?? 0
        usage.activeFileBytes = stat["active_file"] ?? 0
        usage.residentBytes = stat["anon"] ?? 0
        usage.cacheBytes = stat["file"] ?? 0
        usage.mappedBytes = stat["file_mapped"] ?? 0
        usage.kernelBytes = stat["kernel"] ?? 0
        usage.pageFaults = stat["pgfault"] ?? 0
        usage.majorPageFaults = stat["pgmajfault"] ?? 0
        usage.swapBytes = try CgroupFile.number(path + "/memory.swap.current") ?? 0
        usage.peakMemoryBytes = try CgroupFile.number(path + "/memory.peak") ?? 0
        usage.memoryFailures = events["max"] ?? 0
        usage.outOfMemoryKills = events["oom_kill"] ?? 0
    }

    /// Reads the I/O counters from lines such as `8:0 rbytes=1 wbytes=2 rios=3 wios=4`.
    private func disks(_ path: String) throws(FileError) -> [CgroupUsage.Disk] {
        try CgroupFile.lines(path + "/io.stat").compactMap { line in
            guard let device = line.first else { return nil }
            var disk = CgroupUsage.Disk(device: String(device))
            for field in line.dropFirst() {
                let parts = field.split(separator: "=")
                guard parts.count == 2, let value = Int64(parts[1]) else { continue }
                switch parts[0] {
                case "rbytes": disk.readBytes = value
                case "wbytes": disk.writtenBytes = value
                case "rios": disk.reads = value
                case "wios": disk.writes = value
                default: continue
                }
            }
            return disk
        }
    }
}
