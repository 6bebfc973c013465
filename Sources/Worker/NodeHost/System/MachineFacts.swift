// The machine's CPUs, memory, disk and identifiers, read once from /proc, /sys and /etc with blocking calls. Reading
// never fails: a value that cannot be read keeps its default.
import API
import Glibc
import Pods
import System

package struct MachineFacts: Sendable, Equatable {
    package var milliCPU: Int64 = 1000
    /// The CPU that is reserved, so that pods cannot request it.
    package var reservedMilliCPU: Int64 = 0
    package var memoryBytes: Int64 = 0
    /// The memory that pods cannot request: the reserved memory plus the hard eviction threshold.
    package var reservedMemoryBytes: Int64 = 100 << 20
    /// The bytes of preallocated huge pages, by resource. `reservedHugePages` is the part that pods cannot request.
    package var hugePages: [String: Int64] = [:]
    package var reservedHugePages: [String: Int64] = [:]
    package var swapBytes: Int64 = 0
    /// The kernel's limit on process IDs.
    package var processesMax: Int64 = 32768
    package var diskBytes: Int64 = 0
    /// The storage that pods cannot request.
    package var reservedStorageBytes: Int64 = 0
    /// The sum of `--system-reserved` and `--kube-reserved`.
    package var reserved = ReservedAmounts()
    package var machineID = ""
    package var systemUUID = ""
    package var bootID = ""
    package var kernelVersion = ""
    package var osImage = "Linux"
    package var architecture = "amd64"
    package var hasAppArmor = false
    /// The `thermal_throttle` directories of the CPUs, which are masked in containers.
    package var throttlingPaths: [String] = []

    package init() {}

    /// If the machine has more such directories than this, none are masked.
    private static let throttlingPathsMax = 32

    package static func read(rootDirectory: String) -> MachineFacts {
        var facts = MachineFacts()
        facts.milliCPU = max(1, Int64(sysconf(Int32(_SC_NPROCESSORS_ONLN)))) * 1000
        facts.memoryBytes = memoryBytes()
        facts.swapBytes = memory("SwapTotal:") ?? 0
        facts.processesMax = Int64(firstLine("/proc/sys/kernel/pid_max")) ?? facts.processesMax
        facts.diskBytes = Disk.read(nearest: rootDirectory)?.totalBytes ?? 0
        facts.machineID = firstLine("/etc/machine-id")
        facts.systemUUID = firstLine("/sys/class/dmi/id/product_uuid").nonEmpty ?? facts.machineID
        facts.bootID = firstLine("/proc/sys/kernel/random/boot_id")
        facts.kernelVersion = firstLine("/proc/sys/kernel/osrelease")
        facts.osImage = osName() ?? "Linux"
        facts.hasAppArmor = firstLine("/sys/module/apparmor/parameters/enabled") == "Y"
        let throttlingPaths = (CPUSet(firstLine("/sys/devices/system/cpu/possible"))?.numbers.sorted() ?? [])
            .map { "/sys/devices/system/cpu/cpu\($0)/thermal_throttle" }.filter(Files.exists)
        // Skip masking on large machines, because runc needs one mount per path in every container, which is slow.
        facts.throttlingPaths = throttlingPaths.count > throttlingPathsMax ? [] : throttlingPaths
        #if arch(arm64)
            facts.architecture = "arm64"
        #endif
        return facts
    }

    /// Records the huge pages, and the memory that is reserved on each NUMA node.
    package mutating func setMemory(_ machine: MachineMemory, reserved: [Int: [String: Int64]]?) {
        hugePages = machine.hugePages
        for (name, bytes) in (reserved ?? [:]).values.joined() {
            if HugePages.isResource(name) { reservedHugePages[name, default: 0] += bytes }
        }
        let memory = (reserved ?? [:]).values.reduce(Int64(0)) { $0 + ($1["memory"] ?? 0) }
        reservedMemoryBytes = max(reservedMemoryBytes, memory)
    }

    /// Returns the first line of a file, or an empty string if it cannot be read.
    package static func firstLine(_ path: String) -> String {
        do throws(FileError) { return String(try Files.text(path, limit: 4096).prefix { $0 != "\n" }) } catch {
            return ""
        }
    }

    private static func memoryBytes() -> Int64 { memory("MemTotal:") ?? 0 }

    /// Returns a value from /proc/meminfo in bytes. `name` includes the colon, as in `MemTotal:`.
    package static func memory(_ name: String) -> Int64? {
        do throws(FileError) { return memory(name, in: try Files.text("/proc/meminfo", limit: 65536)) } catch {
            return nil
        }
    }

    package static func memory(_ name: String, in meminfo: String) -> Int64? {
        let line = meminfo.split(separator: "\n").first { $0.hasPrefix(name) }
        return line?.split(separator: " ").dropFirst().first.flatMap { Int64($0) }.map { $0 * 1024 }
    }

    private static func osName() -> String? {
        for path in ["/etc/os-release", "/usr/lib/os-release"] where Files.exists(path) {
            do throws(FileError) {
                let lines = try Files.text(path, limit: 65536).split(separator: "\n")
                let name = lines.first { $0.hasPrefix("PRETTY_NAME=") }
                if let name { return String(name.dropFirst("PRETTY_NAME=".count).filter { $0 != "\"" }) }
            } catch { continue }
        }
        return nil
    }
}

/// The size and free space of a file system.
package struct Disk: Sendable, Equatable {
    package var totalBytes: Int64
    package var freeBytes: Int64
    package init(totalBytes: Int64, freeBytes: Int64) {
        self.totalBytes = totalBytes
        self.freeBytes = freeBytes
    }

    package var usedPercent: Int { totalBytes > 0 ? Int(Double(totalBytes - freeBytes) * 100 / Double(totalBytes)) : 0 }

    package static func read(_ path: String) -> Disk? { FileSystemStats.read(path)?.disk }

    /// The disk of a directory, or of its nearest parent while the directory does not exist yet.
    static func read(nearest path: String) -> Disk? {
        if let disk = read(path) { return disk }
        guard path != "/", path != "." else { return nil }
        guard let slash = path.lastIndex(of: "/") else { return read(".") }
        return read(nearest: slash == path.startIndex ? "/" : String(path[..<slash]))
    }
}

/// The capacity and usage of a file system, in bytes and in inodes.
package struct FileSystemStats {
    package private(set) var disk: Disk
    /// The bytes in use. Blocks that are reserved for root count neither as used nor as free.
    package var usedBytes: Int64
    package private(set) var inodes: Int64
    package var freeInodes: Int64

    package static func read(_ path: String) -> FileSystemStats? {
        var info = statvfs()
        guard statvfs(path, &info) == 0 else { return nil }
        return FileSystemStats(info)
    }

    /// Converts a `statvfs` result. Values saturate, because a volume's server may report huge numbers for "no limit".
    package init(_ info: statvfs) {
        func bytes(_ blocks: UInt) -> Int64 {
            let (bytes, didOverflow) = blocks.multipliedReportingOverflow(by: info.f_frsize)
            return didOverflow ? .max : Int64(clamping: bytes)
        }
        disk = Disk(totalBytes: bytes(info.f_blocks), freeBytes: bytes(info.f_bavail))
        usedBytes = bytes(info.f_blocks - min(info.f_bfree, info.f_blocks))
        (inodes, freeInodes) = (Int64(clamping: info.f_files), Int64(clamping: info.f_favail))
    }
}
