// The validated configuration of a worker, which the executable builds from its flags and passes to `WorkerNode`.
// Settings that need parsing or validation have a `set...` method, which takes the text of the flag.
import API
import CRI
import Glibc
import KernelNetwork
import NetBalancer
import NetHTTP
import NetPKI
import NodeHost
import Pods
import Polling
import ProcessLog
import ServiceRules
import System
import Tracing

package struct WorkerConfiguration: Sendable {
    /// The name of the Node.
    package var name: String
    /// The node's addresses, the cluster's pod CIDRs, and the addresses of the API and DNS Services.
    package var network: NodeNetwork
    package var dataDirectory: String
    /// The hosts and ports of the masters from the flags. Those learned later are in `mastersFile`.
    package var masters: [Backend]
    /// The cluster's CA, and the node's certificates and keys.
    package var files: NodeFiles
    /// The commit that this program reports; nil if it is unknown.
    package var build: ProgramBuild?
    /// Whether certificates are renewed before they expire.
    package var rotatesCertificates = true
    package var clusterDomain = "cluster.local"
    /// The unsafe sysctls that pods may set in addition to the safe ones.
    package private(set) var allowedSysctls = AllowedSysctls()
    /// How pods reach pods on other nodes.
    package var overlay = OverlayBackend.vxlan
    /// The VXLAN network identifier (VNI) of this node, if the operator has chosen one.
    package var tunnelNumber: UInt32?
    /// Whether the VXLAN packets to other nodes should travel through WireGuard.
    package var encryptsPodTraffic: Bool = false
    /// Whether packets that other machines route to a pod's address are dropped.
    package var shieldsPods: Bool = false
    /// Whether this worker enforces NetworkPolicies. Otherwise another program does.
    package var enforcesPolicies = true
    /// Whether this worker proxies Services. If not, another program does, and the worker handles only the Services
    /// `kubernetes` and `kube-dns`.
    package var proxiesServices = true
    /// The sources other than nodes from which VXLAN packets are accepted, such as NAT routers between nodes.
    package var tunnelSources: [CIDR] = []
    /// Whether this worker answers ARP and neighbour discovery for the addresses that the masters gave to load
    /// balancers.
    package var announcesAddresses = true
    /// The endpoint of an external runtime; nil if the worker runs its own containerd.
    package var runtimeEndpoint: String?
    /// The port of the local load balancer for the API, on 127.0.0.1 and on the address of the Service `kubernetes`.
    /// Port 443 of that Service is redirected to it.
    package var balancerPort = 6444
    /// The port of the DNS server, on the address of the Service `kube-dns`. Port 53 of that Service is redirected to
    /// it.
    package var dnsPort = 6453
    package var kubeletPort = 10250
    /// The kubelet's health port on 127.0.0.1.
    package var kubeletHealthPort = 10248
    /// The TLS versions and cipher suites that the kubelet's server accepts.
    package var tlsRules = TLSRules()
    /// The port of kube-proxy's `/healthz`, on all addresses.
    package var proxyHealthPort = 10256
    /// The port of kube-proxy's `/metrics` and `/proxyMode`, and its address.
    package var proxyStatusPort = 10249
    package var proxyStatusHost: String = "127.0.0.1"
    /// The HTTP proxy for image pulls.
    package var pullProxy = PullProxy()
    /// The duration of the node's Lease.
    package var leaseSeconds: Int64 = FailoverTimes.Heartbeat.lease / 1000
    /// The time between renewals of the Lease. With 2, each heartbeat is a renewal.
    package var leaseRenewSeconds: Int64 = 60
    /// The settings for tracing the starts of pods; nil disables it.
    package var tracing: TracerSettings?
    package var evictionThresholds = EvictionThresholds()
    /// The limits on how much of the machine may be used by pods, their logs and images.
    package var limits = NodeLimits()
    /// The highest value that `--max-pods` may have.
    package static let podsMax = NodePods.podsMax
    /// The node's provider ID, and whether a cloud controller initialises the node.
    package var cloud = CloudProviderSettings()
    /// Labels to add to the Node, unless it already has them.
    package var labels: [String: String] = [:]
    /// The file with the machine's DNS servers, for pods that use them.
    package var resolvConf = "/etc/resolv.conf"
    /// The DNS servers that pods get instead of the worker's own.
    package var podNameServers: [IPAddress]?
    /// Whether the worker changes machine-wide sysctls or only checks them.
    package var machineSettings = MachineSettings.Rule.set
    /// A folder with manifests of static pods, or one manifest.
    package var manifestPath: String?
    /// A URL that serves manifests of static pods.
    package private(set) var manifestURL: String?
    /// The taints with which the Node is registered.
    package private(set) var taints: [(key: String, value: String, effect: String)] = []
    /// The limit on concurrent image pulls; nil for no limit.
    package var imagePullsMax: Int?
    /// The CPUs that are never assigned exclusively; nil if no container gets exclusive CPUs.
    package private(set) var reservedProcessors: CPUSet?
    /// The settings of the topology manager and the memory manager.
    package private(set) var topology = TopologySettings()
    package private(set) var swapBehavior = SwapBehavior.noSwap
    /// The cgroup driver to assume if the runtime does not report one; nil if it is unknown.
    package private(set) var groupDriver: CgroupDriver?
    /// Whether an OOM kill ends only one of a container's processes instead of all.
    package var endsSingleProcesses = false
    /// Whether containers without a seccomp profile get `RuntimeDefault`.
    package var hasSeccompDefault = false
    /// The limit on the processes and threads of one pod; 0 for no limit.
    package var podProcessesMax: Int64 = 0
    /// The plan for stopping pods when the machine shuts down; nil if they are not stopped gracefully.
    package private(set) var shutdown: ShutdownPlan?
    package let pauseOrders: PauseOrders = PauseOrders()
    /// The image credential providers. Their executables are in `credentialPluginDirectory`.
    package private(set) var credentialPlugins: [CredentialPluginSettings] = []
    package private(set) var credentialPluginDirectory = ""
    package var registryHosts: RegistryHosts = RegistryHosts()
    /// A Docker `config.json` with the node's credentials for registries; nil for the one in the kubelet's directory.
    package var registryLoginFile: String?
    /// Whether the worker opens the machine's firewall for pods' packets. Otherwise it only logs the commands for that.
    package var opensFirewall = false
    /// The command that starts the node proxy.
    package var nodeProxyCommand: [String] = []
    /// The command that starts the fencing guard; nil if this worker does not fence.
    package var guardCommand: [String]?
    /// See `KubeletConfiguration.control`.
    package var control: (any HTTPService)?
    /// The last lines of this process's log.
    package var log = LogBuffer()

    package init(name: String, network: NodeNetwork, dataDirectory: String, masters: [Backend]) {
        self.name = name
        self.network = network
        self.dataDirectory = dataDirectory
        self.masters = masters
        files = NodeFiles(dataDirectory: dataDirectory)
    }

    /// Sets the allowed unsafe sysctls from a comma-separated list. Returns false if one is malformed or not
    /// namespaced.
    package mutating func setAllowedSysctls(_ text: String) -> Bool {
        guard let allowed = AllowedSysctls(text) else { return false }
        allowedSysctls = allowed
        return true
    }

    /// Sets the thresholds from text such as `memory.available<100Mi,nodefs.available<10%`. Returns false if it is
    /// invalid.
    package mutating func setEvictionThresholds(_ text: String) -> Bool {
        guard let thresholds = EvictionThresholds(text) else { return false }
        evictionThresholds = thresholds
        return true
    }

    /// Sets the taints from `key=value:effect,...`. Returns false if the text is invalid.
    package mutating func setTaints(_ text: String) -> Bool {
        var taints: [(key: String, value: String, effect: String)] = []
        for taint in text.split(separator: ",", omittingEmptySubsequences: false) {
            let parts = taint.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
            guard parts.count == 2 else { return false }
            let pair = parts[0].split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
            let (key, effect) = (pair[0], parts[1])
            let value = pair.count > 1 ? pair[1] : ""
            guard !key.isEmpty, ["NoSchedule", "PreferNoSchedule", "NoExecute"].contains(effect) else { return false }
            taints.append((key, value, effect))
        }
        self.taints = taints
        return true
    }

    /// Enables graceful node shutdown. Both arguments are Go durations such as `1m30s`, and `critical` is the final
    /// part of `period`. Returns false if they are invalid.
    package mutating func setShutdown(period: String, forCriticalPods critical: String) -> Bool {
        guard let total = GoDuration.nanoseconds(period), total > 0,
            let criticalPart = GoDuration.nanoseconds(critical), criticalPart >= 0,
            let plan = ShutdownPlan(seconds: total / .second, criticalSeconds: criticalPart / .second)
        else { return false }
        shutdown = plan
        return true
    }

    /// Sets the CPU manager's policy and the reserved CPUs, a list such as `0,2-3`. With `static`, reserved CPUs are
    /// never assigned exclusively; if there is no list, their number follows from `limits`. With `none`, the list only
    /// reduces the allocatable CPU. Returns false for an unknown policy, or if no CPU or all CPUs would be reserved.
    package mutating func setCPUManager(policy: String, reserved text: String?) -> Bool {
        let machine = CPUTopology.read(topology.systemDirectory)
        let reservedMilliCPU = limits.systemReserved.milliCPU + limits.kubeReserved.milliCPU
        // Without a list, reserve that amount rounded up to whole CPUs.
        let cpus = text.map { CPUSet($0) } ?? CPULedger.reservation(Int((reservedMilliCPU + 999) / 1000), of: machine)
        let isValid = cpus.map { !$0.numbers.isEmpty && $0.numbers.isStrictSubset(of: machine.all) } ?? false
        switch policy {
        case "none" where text == nil: return true
        case "none" where isValid: limits.reservedMilliCPU = cpus.map { Int64($0.numbers.count) * 1000 }
        case "static" where isValid: reservedProcessors = cpus
        default: return false
        }
        return true
    }

    /// Sets the sysfs directory that describes CPUs and NUMA nodes. Call this before the setters that read it.
    package mutating func setSystemDirectory(_ path: String) { topology.systemDirectory = path }

    /// Sets the topology manager's policy and scope. Returns false for an unknown name, or if the machine has too many
    /// NUMA nodes.
    package mutating func setTopology(policy: String, scope: String) -> Bool {
        guard let scope = TopologyScope(rawValue: scope) else { return false }
        topology.scope = scope
        // `topology.policy` stays nil for `none`. Below, `mask.count` is the number of the machine's NUMA nodes.
        if policy == "none" { return true }
        topology.policy = TopologyPolicy(rawValue: policy)
        return topology.policy != nil
            && MachineMemory.read(topology.systemDirectory).mask.count <= TopologyPolicy.nodesMax
    }

    /// Enables NUMA-aware memory assignment, with reservations such as `0:memory=1Gi`. Returns false if they are
    /// invalid, or if the machine has too many NUMA nodes.
    package mutating func setReservedMemory(_ texts: [String]) -> Bool {
        let machine = MachineMemory.read(topology.systemDirectory)
        topology.reservedMemory = TopologySettings.reservedMemory(texts, of: machine)
        return topology.reservedMemory != nil && machine.mask.count <= TopologyPolicy.nodesMax
    }

    /// Sets the cgroup driver. Returns false unless it is `systemd` or `cgroupfs`.
    package mutating func setCgroupDriver(_ text: String) -> Bool {
        groupDriver = CgroupDriver(rawValue: text)
        return groupDriver != nil
    }

    /// Sets `NoSwap` or `LimitedSwap`. Throws for any other value, and for `LimitedSwap` without cgroup v2.
    package mutating func setSwapBehavior(_ text: String) throws(WorkerError) {
        guard let behavior = SwapBehavior(rawValue: text) else {
            throw WorkerError("the behavior is NoSwap or LimitedSwap, not \(text)")
        }
        guard behavior == .noSwap || Cgroups().isVersion2 else {
            throw WorkerError("LimitedSwap needs cgroup version 2; this machine has version 1")
        }
        swapBehavior = behavior
    }

    /// Sets the URL for static pod manifests. Returns false unless it is an absolute HTTP or HTTPS URL.
    package mutating func setManifestURL(_ text: String) -> Bool {
        guard let scheme = text.split(separator: ":").first?.lowercased(), ["http", "https"].contains(scheme),
            HTTPEndpoint.parse(url: text) != nil
        else { return false }
        manifestURL = text
        return true
    }

    /// Throws unless the file has a login, and the kubelet can read every one in it.
    package static func requireRegistryLogins(in file: String) throws {
        // With a credential helper, `docker login` leaves the entries empty.
        let logins = (try JSON.parse(try Files.read(file))["auths"]?.object?.members ?? []).filter { $0.value != [:] }
        guard !logins.isEmpty else { throw WorkerError("--registry-login-file has no credentials in 'auths'") }
        for login in logins {
            var keyring: RegistryKeyring = RegistryKeyring()
            keyring.add(["registry": login.value])
            guard keyring.isEmpty else { continue }
            throw WorkerError("--registry-login-file: 'auth' of \(login.key) is not USER:PASSWORD in Base64")
        }
    }

    /// Loads the image credential provider configuration. Throws if a plugin is not an executable in `directory`.
    package mutating func setCredentialPlugins(file: String, directory: String) throws {
        let plugins = try CredentialPluginSettings.read(try SavedText.read(file))
        for plugin in plugins where access("\(directory)/\(plugin.name)", X_OK) != 0 {
            throw WorkerError("plugin binary executable \(directory)/\(plugin.name) did not exist")
        }
        (credentialPlugins, credentialPluginDirectory) = (plugins, directory)
    }
}

extension WorkerConfiguration {
    /// The Services that this node answers itself.
    package var localServices: [LocalService] {
        let masters = network.serviceAddresses.map {
            LocalService(address: $0, port: 443, transports: [.tcp], listeningPort: UInt16(clamping: balancerPort))
        }
        return masters
            + network.dnsAddresses.map {
                LocalService(address: $0, port: 53, transports: [.udp, .tcp], listeningPort: UInt16(clamping: dnsPort))
            }
    }

    package var traits: Set<WorkerTrait> {
        Set(WorkerTrait.allCases).subtracting(proxiesServices ? [.hasForeignProxy] : [])
    }

    /// The file that caches the masters' addresses, as last reported by the cluster.
    package var mastersFile: String { "\(dataDirectory)/masters" }

    /// Addresses and ports that no Service and no host port may take over: the masters' and this worker's own.
    package var reservedPlaces: ReservedAddresses {
        let ports = [
            balancerPort, dnsPort, WorkerTrait.tunnelPort, kubeletPort, kubeletHealthPort, proxyHealthPort,
            proxyStatusPort
        ]
        let tunnelPorts: [UInt16] = [Overlay.vxlanPort, WireGuard.port]
        let ownPorts = ports.map { UInt16(clamping: $0) } + tunnelPorts
        var places: Set<ServiceTarget> = []
        for address in network.nodeAddresses {
            for port in ownPorts { places.insert(ServiceTarget(address: address, port: port)) }
        }
        for master in masters + MasterList.saved(mastersFile) {
            guard let address = IPAddress(master.host) else { continue }
            // A master's store listens on 2379 and 2380, also on a machine that is a worker too.
            for port in [master.port, 2379, 2380] {
                places.insert(ServiceTarget(address: address, port: UInt16(clamping: port)))
            }
        }
        return ReservedAddresses(addresses: Set(localServices.map(\.address)), places: places, nodePorts: Set(ownPorts))
    }

    /// The proxy's settings for each of the cluster's IP families; empty if the proxy is disabled.
    package var proxyPlaces: [ProxySettings] {
        guard proxiesServices else { return [] }
        let reserved = reservedPlaces
        return network.podNetworks.map { pods in
            ProxySettings(
                node: name, nodeAddress: network.nodeAddresses.first { $0.family == pods.family }, podNetwork: pods,
                reserved: reserved)
        }
    }
}

/// Detects whether the machine has swap enabled.
package enum MachineSwap {
    package static var isOn: Bool { (MachineFacts.memory("SwapTotal:") ?? 0) > 0 }
}
