// Finds the files that processes hold open after their deletion, such as a rotated log. They fill a disk, no walk of a
// directory sees them, and the end of their holder frees them. The calls block.
import System

package struct UnlinkedFiles: Sendable {
    /// For each holder, the text of its `/proc/PID/cgroup`, which names its container, and one of its files.
    private var files: [(cgroups: String, status: FileStatus)] = []

    package init() {}

    /// Looks at every process of the machine, and keeps the files on these file systems.
    package init(on devices: Set<UInt64>) throws(FileError) {
        for process in Files.names(in: "/proc") where Int(process) != nil {
            let held: [FileStatus] = Files.names(in: "/proc/\(process)/fd").map { "/proc/\(process)/fd/\($0)" }
                .filter { Files.readLink($0)?.hasSuffix(" (deleted)") == true }.compactMap { Files.status($0) }
                .filter { $0.links == 0 && devices.contains($0.device) }
            if held.isEmpty { continue }
            do throws(FileError) {
                let cgroups: String = try Files.text("/proc/\(process)/cgroup")
                files += held.map { (cgroups, $0) }
            } catch {
                // A process that has ended holds nothing.
                if Files.exists("/proc/\(process)") { throw error }
            }
        }
    }

    /// By device, what the processes in these cgroups hold. A container's ID is such a name.
    package func usage(ofCgroups names: [String]) -> [UInt64: DirectoryUsage] {
        var usage: [UInt64: DirectoryUsage] = [:]
        var counted: Set<[UInt64]> = []
        for (cgroups, status) in files where names.contains(where: { cgroups.contains($0) }) {
            guard counted.insert([status.device, status.inode]).inserted else { continue }
            usage[status.device, default: DirectoryUsage()].add(status)
        }
        return usage
    }
}
