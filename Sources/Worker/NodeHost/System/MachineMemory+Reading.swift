// Reads the memory and huge pages of each NUMA node from `/sys/devices/system`. It never fails: a machine without these
// files counts as a single NUMA node.
import API
import Pods
import System

extension MachineMemory {
    /// Reads the memory of this machine's NUMA nodes from sysfs.
    package static func read(_ system: String = "/sys/devices/system") -> MachineMemory {
        var nodes: [Int: [String: Int64]] = [:]
        for node in CPUSet(MachineFacts.firstLine("\(system)/node/online"))?.numbers ?? [] {
            let folder = "\(system)/node/node\(node)"
            guard let bytes = memory(of: folder) else { continue }
            nodes[node] = HugePages.read("\(folder)/hugepages").merging(["memory": bytes]) { $1 }
        }
        if nodes.isEmpty {
            let bytes = MachineFacts.memory("MemTotal:") ?? 0
            nodes[0] = HugePages.read("/sys/kernel/mm/hugepages").merging(["memory": bytes]) { $1 }
        }
        return MachineMemory(nodes)
    }

    /// A NUMA node's memory in bytes, from a line such as `Node 0 MemTotal:  16384 kB`.
    private static func memory(of folder: String) -> Int64? {
        do throws(FileError) {
            let lines = try Files.text(folder + "/meminfo", limit: 65536).split(separator: "\n")
            let fields = lines.first { $0.contains(" MemTotal:") }?.split(separator: " ") ?? []
            return fields.count > 3 ? Int64(fields[3]).map { $0 * 1024 } : nil
        } catch { return nil }
    }
}

extension HugePages {
    /// Returns the bytes of preallocated huge pages by resource name, from subdirectories such as `hugepages-2048kB`.
    fileprivate static func read(_ directory: String) -> [String: Int64] {
        guard Files.isDirectory(directory) else { return [:] }
        var bytesByResource: [String: Int64] = [:]
        do throws(FileError) {
            for name in try Files.list(directory) {
                guard name.hasPrefix(prefix), name.hasSuffix("kB"),
                    let kilobytes = Int64(name.dropFirst(prefix.count).dropLast(2)), kilobytes > 0,
                    let count = Int64(MachineFacts.firstLine("\(directory)/\(name)/nr_hugepages"))
                else { continue }
                bytesByResource[prefix + Quantity(kilobytes * 1024, format: .binary).text] = count * kilobytes * 1024
            }
        } catch { return [:] }
        return bytesByResource
    }
}
