// The flags of `tern worker` about NUMA nodes, memory and swap, named as the kubelet's.
import ArgumentParser
import Glibc
import NodeSetup

struct TopologyArguments: ParsableArguments {
    @Option(
        help:
            """
            Policy for aligning a pod's CPUs, memory and devices on NUMA nodes: none, best-effort, restricted or \
            single-numa-node.
            """
    )
    var topologyManagerPolicy = "none"
    @Option(help: "Scope of NUMA alignment: container or pod.")
    var topologyManagerScope = "container"
    @Option(help: "None, or Static: containers of Guaranteed pods get memory from specific NUMA nodes.")
    var memoryManagerPolicy = "None"
    @Option(
        help:
            """
            Memory per NUMA node that is withheld from pods, for example 0:memory=1Gi,hugepages-2Mi=64Mi; needed for \
            the policy Static.
            """
    )
    var reservedMemory: [String] = []
    @Option(help: "How much swap containers use: NoSwap, or LimitedSwap (cgroup version 2).")
    var memorySwapBehavior = "NoSwap"
    @Flag(inversion: .prefixedNo, exclusivity: .chooseLast, help: "Refuse to start on a machine with swap.")
    var failSwapOn = false
    /// The sysfs directory with the machine's CPU and NUMA topology.
    @Option(help: .hidden)
    var systemDevices = "/sys/devices/system"

    func apply(to configuration: inout WorkerConfiguration) throws {
        configuration.setSystemDirectory(systemDevices)
        guard configuration.setTopology(policy: topologyManagerPolicy, scope: topologyManagerScope) else {
            throw ValidationError(
                "--topology-manager-policy is none, best-effort, restricted or single-numa-node, on a machine with at "
                    + "most 8 NUMA nodes; --topology-manager-scope is container or pod")
        }
        // `setReservedMemory` applies the values, and returns false if they are invalid.
        switch (memoryManagerPolicy, reservedMemory.isEmpty) {
        case ("None", true): break
        case ("Static", false) where configuration.setReservedMemory(reservedMemory): break
        default:
            throw ValidationError(
                "--memory-manager-policy is None, or Static with --reserved-memory: memory of this machine's NUMA "
                    + "nodes, at most 8, as 0:memory=1Gi")
        }
        do { try configuration.setSwapBehavior(memorySwapBehavior) } catch {
            throw ValidationError("--memory-swap-behavior: \(error.description)")
        }
        if failSwapOn && MachineSwap.isOn {
            throw ValidationError(
                "running with swap on is not supported, please disable swap or set --fail-swap-on flag to false")
        }
    }
}
