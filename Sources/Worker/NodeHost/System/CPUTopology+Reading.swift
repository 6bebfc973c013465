// Reads from sysfs which CPUs share a core, a socket and a NUMA node. It never fails: a CPU without topology files
// counts as a separate core.
import Pods

extension CPUTopology {
    /// Reads this machine's topology from sysfs.
    package static func read(_ system: String = "/sys/devices/system") -> CPUTopology {
        func number(_ path: String) -> Int? { Int(MachineFacts.firstLine(path)) }
        let online = CPUSet(MachineFacts.firstLine("\(system)/cpu/online"))?.numbers ?? []
        var nodes: [Int: Int] = [:]
        for node in CPUSet(MachineFacts.firstLine("\(system)/node/online"))?.numbers.sorted() ?? [] {
            for cpu in CPUSet(MachineFacts.firstLine("\(system)/node/node\(node)/cpulist"))?.numbers ?? [] {
                nodes[cpu] = node
            }
        }
        let locations = online.map { cpu -> (Int, Location) in
            let folder = "\(system)/cpu/cpu\(cpu)/topology"
            // Number each core by its lowest hardware thread, which is unique across sockets.
            let siblings = CPUSet(MachineFacts.firstLine("\(folder)/thread_siblings_list"))?.numbers
            let core = siblings?.min() ?? cpu
            return (
                cpu, Location(core: core, socket: number("\(folder)/physical_package_id") ?? 0, node: nodes[cpu] ?? 0)
            )
        }
        return CPUTopology(Dictionary(locations, uniquingKeysWith: { first, _ in first }))
    }
}
