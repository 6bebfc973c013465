// The flags of `tern worker` about its Node object and about how much of the machine pods, images and logs may use,
// named as the kubelet's.
import ArgumentParser
import NodeSetup

struct NodeArguments: ParsableArguments {
    @Option(help: "Labels to add to the node when the worker starts, if missing: key=value,...")
    var nodeLabels: [String] = []
    @Option(
        help: """
            external: a cloud controller in the cluster gives the node its addresses, zone and region; until then no \
            pod is scheduled there.
            """)
    var cloudProvider = ""
    @Option(help: "The node's name with its cloud provider, as the cloud controller expects it.")
    var providerId = ""
    @Option(help: "Maximum number of pods on the node.")
    var maxPods = 110
    @Option(
        help: "Resources reserved for the machine's own programs: cpu=500m,memory=1Gi,ephemeral-storage=1Gi,pid=1000.")
    var systemReserved = ""
    @Option(help: "Resources reserved for the worker and its container runtime, as in --system-reserved.")
    var kubeReserved = ""
    @Option(help: "Image disk usage in percent above which unused images are removed; 100: never.")
    var imageGcHighThreshold = 85
    @Option(help: "Image disk usage in percent at which the removal of images stops.")
    var imageGcLowThreshold = 80
    @Option(help: "Remove an image that has been unused for this long, such as 168h; 0s: never.")
    var imageMaximumGcAge: String = "0s"
    @Option(help: "The longest wait of a container in CrashLoopBackOff, from 1s to 5m.")
    var maxContainerRestartPeriod: String = "5m"
    @Option(help: "The size at which a container's log is rotated.")
    var containerLogMaxSize = "10Mi"
    @Option(help: "Maximum number of log files per container.")
    var containerLogMaxFiles = 5
    @Option(help: "The file with the machine's DNS servers, for pods that use them.")
    var resolvConf = "/etc/resolv.conf"
    @Flag(
        inversion: .prefixedNo, exclusivity: .chooseLast,
        help: "Do not change kernel settings; refuse to start if they differ from what pods need.")
    var protectKernelDefaults = false

    /// Applies the node's flags. `isAddressChosen` says that the operator named the node's address.
    func apply(to configuration: inout WorkerConfiguration, isAddressChosen: Bool) throws {
        guard configuration.setCloud(cloudProvider, id: providerId, isAddressChosen: isAddressChosen) else {
            throw ValidationError("--cloud-provider is external, not \(cloudProvider)")
        }
        guard configuration.setPodsMax(maxPods) else {
            throw ValidationError("--max-pods is at most \(WorkerConfiguration.podsMax), not \(maxPods)")
        }
        configuration.resolvConf = resolvConf
        configuration.machineSettings = protectKernelDefaults ? .require : .set
        do throws(WorkerError) { try configuration.setLabels(nodeLabels) } catch {
            throw ValidationError("--node-labels: \(error)")
        }
        do throws(WorkerError) { try configuration.setReserved(system: systemReserved, worker: kubeReserved) } catch {
            throw ValidationError("--system-reserved, --kube-reserved: \(error)")
        }
        do throws(WorkerError) {
            try configuration.setLogs(bytesMax: containerLogMaxSize, filesMax: containerLogMaxFiles)
            try configuration.setImageLimits(highPercent: imageGcHighThreshold, lowPercent: imageGcLowThreshold)
            try configuration.setImageAgeMax(imageMaximumGcAge)
            try configuration.setRestartDelayMax(maxContainerRestartPeriod)
        } catch { throw ValidationError("\(error)") }
    }
}
