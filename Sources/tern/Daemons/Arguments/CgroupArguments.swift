// The flags of `tern worker` about cgroups, named as the kubelet's flag and setting.
import ArgumentParser
import NodeSetup

struct CgroupArguments: ParsableArguments {
    @Option(
        help: "systemd or cgroupfs; used only if the container runtime does not report its cgroup driver."
    )
    var cgroupDriver: String?
    @Flag(
        inversion: .prefixedNo, exclusivity: .chooseLast,
        help:
            """
            When a container runs out of memory, kill one of its processes instead of all; with cgroup version 1 it is \
            always one.
            """
    )
    var singleProcessOomKill = false

    func apply(to configuration: inout WorkerConfiguration) throws {
        if let cgroupDriver, !configuration.setCgroupDriver(cgroupDriver) {
            throw ValidationError("--cgroup-driver is systemd or cgroupfs, not \(cgroupDriver)")
        }
        configuration.endsSingleProcesses = singleProcessOomKill
    }
}
