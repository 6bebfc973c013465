// All settings of a kubelet. The executable builds this value from flags and files; the kubelet itself never reads the
// environment. Defaults match Kubernetes' where it has them.
import NetHTTP
import API
import CRI
import NetPKI
import Pods
import Polling
import ProcessLog
import Tracing

package struct KubeletConfiguration: Sendable {
    package var nodeName: String
    /// The node's own addresses, the main one first.
    package var nodeIPs: [String]
    package var hostname: String
    package var traits: Set<WorkerTrait> = []
    package var rootDirectory = "/var/lib/kubelet"
    package var podLogsDirectory = "/var/log/pods"
    package var containerLogsDirectory = "/var/log/containers"
    /// The directory that administrators can read under `/logs/`.
    package var systemLogsDirectory = "/var/log"
    package var runtimeEndpoint = "unix:///run/containerd/containerd.sock"
    /// A fault of the runtime that its supervisor cannot repair; nil if there is none.
    package var runtimeProblem: @Sendable () -> String? = { nil }
    /// The reason why pods have no network; nil if they have one.
    package var networkProblem: @Sendable () -> String? = { nil }
    /// Whether a pod's address is no longer the node's, so that the pod needs a new sandbox.
    package var isAddressLost: @Sendable (String) -> Bool = { _ in false }
    /// The CNI configuration that the worker writes. The file is absent if pods use another network.
    package var networkFile: String?
    /// Whether no CNI plugin of another program takes part in the start of a pod.
    package var hasPlainNetwork: @Sendable () -> Bool = { false }
    package var clusterDNS = ["10.96.0.10"]
    package var clusterDomain = "cluster.local"
    package var allowedSysctls = AllowedSysctls()
    package var resolvConf = "/etc/resolv.conf"
    /// The file with the upstream resolvers, used if `resolvConf` lists only the local stub of systemd-resolved.
    package var resolvedConf = "/run/systemd/resolve/resolv.conf"
    package var hostsFile = "/etc/hosts"
    package var cgroupMount = "/sys/fs/cgroup"
    /// The pods' cgroups are created under `<cgroupRoot>/kubepods`.
    package var cgroupRoot = "/"
    package var makesPodCgroups = true
    /// The cgroup driver to assume if the runtime does not report one; nil if it is unknown.
    package var groupDriver: CgroupDriver?
    /// Whether systemd runs this machine.
    package var hasSystemd = SystemdUnits.isRunning
    package var systemd = SystemdUnits()
    /// Whether an OOM kill ends only one of a container's processes instead of all.
    package var endsSingleProcesses = false
    /// Labels to add to the Node unless it already has them, in addition to `kubernetes.io/{hostname,os,arch}`.
    package var labels: [String: String] = [:]
    /// The taints that the Node gets when it is created.
    package var taints: [(key: String, value: String, effect: String)] = []
    /// The CPUs that are never assigned exclusively; nil if containers of all pods share all CPUs.
    package var reservedProcessors: CPUSet?
    /// The settings of the topology manager and the memory manager.
    package var topology = TopologySettings()
    package var swapBehavior = SwapBehavior.noSwap
    package var registersNode = true
    /// The plan for stopping pods when the machine shuts down; nil if they are not stopped gracefully.
    package var shutdown: ShutdownPlan?
    package var logind = Logind()
    package var pauseOrders: PauseOrders = PauseOrders()
    package var limits = NodeLimits()
    package var cloud = CloudProviderSettings()
    /// The limit on the processes and threads of one pod; 0 for no limit.
    package var podProcessesMax: Int64 = 0
    /// Whether containers without a seccomp profile get `RuntimeDefault`.
    package var hasSeccompDefault = false
    package var version = ProgramBuild.version
    /// The commit that this program reports; nil if it is unknown.
    package var build: ProgramBuild?
    package var leaseSeconds: Int64 = FailoverTimes.Heartbeat.lease / 1000
    package var leaseRenewEvery: Nanoseconds = FailoverTimes.Heartbeat.interval * .second / 1000
    /// How often the Node's status is computed. It is written if it has changed, or after `statusReportEvery`.
    package var statusUpdateEvery: Nanoseconds = .seconds(10)
    package var statusReportEvery: Nanoseconds = .seconds(300)
    /// How often the runtime is polled for its sandboxes and containers.
    package var relistEvery: Nanoseconds = .seconds(1)
    package var housekeepingEvery: Nanoseconds = .seconds(10)
    /// The pool of user and group IDs for pods with their own user namespace.
    package var userIDs = UserRanges.defaultPool
    /// The limit on concurrent image pulls; nil for no limit.
    package var imagePullsMax: Int?
    /// The free memory and disk space below which pods are evicted.
    package var evictionThresholds = EvictionThresholds()
    package var sandboxImage = ""
    /// The plugins in `credentialPluginDirectory` that provide credentials for image pulls.
    package var credentialPlugins: [CredentialPluginSettings] = []
    package var credentialPluginDirectory = ""
    /// A Docker `config.json` with the node's credentials for registries; nil for the one in `rootDirectory`.
    package var registryLoginFile: String?
    package var programs = ProgramRunner.none
    /// Serves `/tern/machine`: restarts for upgrades, and the faults of drills.
    package var control: (any HTTPService)?
    /// A directory with manifests of static pods, or a single manifest, if any.
    package var staticPodDirectory: String?
    /// The worker's own logs, which are served as the logs of the pods that represent its built-in components.
    package var ownLogs: ComponentLogs?
    /// A URL that serves manifests of static pods, if any.
    package var staticPodURL: String?
    package var listenHost = "0.0.0.0"
    package var port = 10250
    /// The port on 127.0.0.1 that serves the kubelet's health to local programs; nil disables it.
    package var healthPort: Int?
    /// The TLS settings of the kubelet's server; nil disables the server.
    package var serverTLS: ServerTLS?
    /// Receives a span for every step of a pod's start; nil disables tracing.
    package var tracer: Tracer?
    /// Only shown in `/configz`; the kubelet does not close idle streams itself.
    var streamingIdleSeconds: Int64 = 4 * 3600

    package init(nodeName: String, nodeIPs: [String]) {
        self.nodeName = nodeName
        self.nodeIPs = nodeIPs
        hostname = nodeName
    }
}

extension KubeletConfiguration {
    /// The configured sources of static pods.
    package var manifestSources: Set<ManifestSource> {
        Set([staticPodDirectory.map { _ in .file }, staticPodURL.map { _ in .http }].compactMap(\.self))
    }

    /// The state of detecting the cgroup driver; nil if the kubelet creates no cgroups.
    package var driverDetection: CgroupDriverDetection? {
        makesPodCgroups ? CgroupDriverDetection(configured: groupDriver, hasSystemd: hasSystemd) : nil
    }

    /// The settings with Kubernetes' names, as `/configz` shows them.
    package var configzJSON: JSON {
        func time(_ nanoseconds: Nanoseconds) -> JSON { .string("\(nanoseconds / 1_000_000_000)s") }
        return [
            "address": .string(listenHost), "port": .int(Int64(port)), "clusterDomain": .string(clusterDomain),
            "clusterDNS": .array(clusterDNS.map { .string($0) }), "maxPods": .int(Int64(limits.podsMax)),
            "podPidsLimit": .int(podProcessesMax > 0 ? podProcessesMax : -1),
            "seccompDefault": .bool(hasSeccompDefault),
            "registerNode": .bool(registersNode), "staticPodPath": .string(staticPodDirectory ?? ""),
            "staticPodURL": .string(staticPodURL ?? ""),
            "cgroupRoot": .string(cgroupRoot), "cgroupsPerQOS": .bool(makesPodCgroups),
            "singleProcessOOMKill": .bool(endsSingleProcesses),
            "resolvConf": .string(resolvConf), "containerRuntimeEndpoint": .string(runtimeEndpoint),
            "containerLogMaxSize": .string(Quantity(limits.containerLogBytesMax, format: .binary).text),
            "containerLogMaxFiles": .int(Int64(limits.containerLogFilesMax)),
            "imageGCHighThresholdPercent": .int(Int64(limits.imageGCHighPercent)),
            "imageGCLowThresholdPercent": .int(Int64(limits.imageGCLowPercent)),
            "imageMaximumGCAge": time(limits.imageAgeMax ?? 0),
            "crashLoopBackOff": ["maxContainerRestartPeriod": time(limits.restartDelayMax)],
            "systemReserved": limits.systemReserved.json, "kubeReserved": limits.kubeReserved.json,
            "providerID": .string(cloud.providerID),
            "cpuManagerPolicy": reservedProcessors == nil ? "none" : "static",
            "reservedSystemCPUs": .string(reservedProcessors?.text ?? ""),
            "topologyManagerPolicy": .string(topology.policy?.rawValue ?? "none"),
            "topologyManagerScope": .string(topology.scope.rawValue),
            "memoryManagerPolicy": topology.reservedMemory == nil ? "None" : "Static",
            "reservedMemory": .array(topology.reservedMemoryJSON),
            "memorySwap": ["swapBehavior": .string(swapBehavior.rawValue)],
            "shutdownGracePeriod": .string("\(shutdown?.seconds ?? 0)s"),
            "shutdownGracePeriodCriticalPods": .string("\(shutdown?.criticalSeconds ?? 0)s"),
            "serializeImagePulls": .bool(imagePullsMax == 1),
            "maxParallelImagePulls": imagePullsMax.map { .int(Int64($0)) } ?? .null,
            "imagePullCredentialsVerificationPolicy": "NeverVerifyPreloadedImages",
            "nodeLeaseDurationSeconds": .int(leaseSeconds), "nodeStatusUpdateFrequency": time(statusUpdateEvery),
            "nodeStatusReportFrequency": time(statusReportEvery),
            "streamingConnectionIdleTimeout": .string("\(streamingIdleSeconds)s"),
            "authentication": ["anonymous": ["enabled": false], "webhook": ["enabled": true]],
            "authorization": ["mode": "Webhook"], "enableSystemLogHandler": true
        ]
    }
}
