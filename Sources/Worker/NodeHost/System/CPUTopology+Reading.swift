// Reads from the kernel's files which CPUs share a core, a socket and a NUMA node. That must not fail a start: without
// the files every CPU counts as a core of its own.
import Pods

extension CPUTopology {
    /// Reads this machine's topology from sysfs.
    package static func read(_ system: String = "/sys/devices/system") -> CPUTopology {
        func number(_ path: String) -> Int? { Int(MachineFacts.line(path)) }
        let online = CPUSet(MachineFacts.line("\(system)/cpu/online"))?.numbers ?? []
        var nodes: [Int: Int] = [:]
        for node in CPUSet(MachineFacts.line("\(system)/node/online"))?.numbers.sorted() ?? [] {
            for cpu in CPUSet(MachineFacts.line("\(system)/node/node\(node)/cpulist"))?.numbers ?? [] {
                nodes[cpu] = node
            }
        }
        let places = online.map { cpu -> (Int, Place) in
            let folder = "\(system)/cpu/cpu\(cpu)/topology"
            // Threads of a core name each other: the lowest number is the core's.
            let siblings = CPUSet(MachineFacts.line("\(folder)/thread_siblings_list"))?.numbers
            let core = siblings?.min() ?? cpu
            return (cpu, Place(core: core, socket: number("\(folder)/physical_package_id") ?? 0, node: nodes[cpu] ?? 0))
        }
        return CPUTopology(Dictionary(places, uniquingKeysWith: { first, _ in first }))
    }
}
