// `tern worker` and `tern gateway`: one worker of a cluster, and the development cluster's gateway, in the foreground.
import API
import ArgumentParser
import DevCluster
import Glibc
import KernelNetwork
import Logging
import Machine
import NIOPosix
import NetBalancer
import NodeSetup
import NodeTrials
import Operations
import Polling
import Program
import System
import Worker

package struct WorkerCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "worker", abstract: "Run a worker: kubelet, proxy, overlay network, DNS.")
    @Option(help: "The node's name; it is converted to lower case.")
    var name: String
    @Option(help: "The data directory; certificates are in its pki subdirectory.")
    var dataDir: String
    @Option(
        help: """
            A KubeletConfiguration in YAML or JSON; flags override its fields. Fields without effect are logged at the \
            start.
            """
    )
    var config: String?
    @Option(
        help:
            """
            The node's address, or one of each family, A,B; the first is the main one. [default: the machine's; the \
            worker follows its changes]
            """
    )
    var nodeIp: String?
    @Option(name: [.customLong("masters"), .customLong("server")], help: "The masters: host:port,host:port,...")
    var masters: String
    @Option(help: "A bootstrap token (tern token create): the node asks for its certificates when it has none.")
    var token: String?
    @Option(help: "A file containing the bootstrap token, to hide it from other users of the machine.")
    var tokenFile: String?
    @Option(
        name: [.customLong("ca-cert-hash"), .customLong("ca-hash")],
        help: "With --token: sha256:<hash of the cluster CA certificate>, as tern token create prints it.")
    var caCertHash: String?
    @Flag(help: "Request the node's certificates, then exit.")
    var joinOnly = false
    @Flag(inversion: .prefixedNo, exclusivity: .chooseLast, help: "Replace certificates before they expire.")
    var rotateCertificates = true
    @Option(
        help:
            """
            The cluster's identity directory: the node's certificate is issued from it when the data directory has \
            none.
            """
    )
    var identityDir: String?
    @Option(help: "A container runtime's socket; without one the worker runs a containerd of its own.")
    var containerRuntimeEndpoint: String?
    @Option(
        help: """
            Kernel parameters that pods may set in addition to the safe ones: \
            net.ipv6.conf.all.disable_ipv6,net.core.*
            """)
    var allowedUnsafeSysctls: String?
    @OptionGroup(title: "Network") var net: WorkerNetworkArguments
    @OptionGroup(title: "Network") var podNetwork: NetworkArguments
    @Option(help: "Seconds after which the node's lease expires; at least four times the time between renewals.")
    var nodeLeaseDurationSeconds = Int(FailoverTimes.Heartbeat.lease / 1000)
    @Option(
        help: """
            Seconds between renewals of the node's lease, from 2 to 3600. In between, the worker sends a heartbeat \
            every 2 seconds, which the masters do not store. A fencing worker renews every 2 seconds.
            """
    )
    var nodeLeaseRenewSeconds: Int64 = 60
    @Option(
        help: """
            Free memory and disk thresholds below which pods are evicted. Signals that the value does not name have no \
            threshold. [default: memory.available<100Mi,nodefs.available<10%,nodefs.inodesFree<5%,\
            imagefs.available<15%,imagefs.inodesFree<5%]
            """
    )
    var evictionHard: String?
    @Option(help: "none, or static: containers of Guaranteed pods that request whole CPUs get exclusive ones.")
    var cpuManagerPolicy = "none"
    @Option(
        help: """
            CPUs that no container gets exclusively, for example 0,2-3; if not set, the static policy reserves as many \
            as --system-reserved and --kube-reserved specify.
            """
    )
    var reservedCpus: String?
    @OptionGroup(title: "Node") var node: NodeArguments
    @OptionGroup(title: "Resource") var topology: TopologyArguments
    @OptionGroup(title: "Resource") var podLimits: PodLimitArguments
    @OptionGroup(title: "Resource") var cgroups: CgroupArguments
    @Option(help: "Maximum number of parallel image pulls; unlimited if not set.")
    var maxParallelImagePulls: Int?
    @Option(
        help:
            "How long the machine's shutdown may wait for pods to end, for example 60s; needs systemd. 0s: not at all.")
    var shutdownGracePeriod = "0s"
    @Option(help: "The part of --shutdown-grace-period that is reserved for critical pods.")
    var shutdownGracePeriodCriticalPods = "0s"
    @Option(help: "A file in YAML or JSON that gives registries their 'mirrors' and their 'ca'.")
    var registryConfig: String?
    @Option(help: "The node's logins, as 'docker login' writes them. [default: /var/lib/kubelet/config.json]")
    var registryLoginFile: String?
    @Option(help: "Registry credential provider plugins: a CredentialProviderConfig in YAML or JSON.")
    var imageCredentialProviderConfig: String?
    @Option(help: "The directory of the credential providers.")
    var imageCredentialProviderBinDir: String?
    @Option(help: "Taints that a new node registers with: key=value:effect,... or none.")
    var registerWithTaints: String?
    @Option(help: "A directory of static pod manifests, or one manifest file. Static pods run without the masters.")
    var podManifestPath: String?
    @Option(help: "A URL that serves static pod manifests.")
    var manifestUrl: String?
    @Option(
        help: """
            Run pods that select tern.local/fencing, and stop them when the node is cut off. The value is a watchdog \
            device, usually /dev/watchdog, which resets the machine if the pods cannot be stopped. Use 'none' only for \
            tests.
            """)
    var fencingWatchdog: String?

    @Flag(
        inversion: .prefixedNo, exclusivity: .chooseLast, help: "Allow 'tern drill' to inject faults on this machine.")
    var drills: Bool = true

    @OptionGroup(title: "TLS") var tls: TLSArguments
    @OptionGroup(title: "Log and trace") var tracing: TracingArguments
    @OptionGroup(title: "Log and trace") var log: LogArguments

    package init() {}

    package func run() async throws {
        Signals.installHandlers(exitsImmediately: true)
        SystemdNotifier.prepare()
        ProcessMemory.limitMallocArenas()
        try SpareThreads.keep()
        let backends = masters.split(separator: ",").map { Backend(String($0)) }
        guard !backends.isEmpty, !backends.contains(nil) else {
            throw ValidationError("--masters is malformed: \(masters)")
        }
        let name = try NodeName.normalized(name)
        // Without `--node-ip` the address is detected, and the worker restarts when it changes.
        let addressDetector = nodeIp == nil ? try makeAddressDetector(towards: backends.compactMap(\.self).first) : nil
        let nodeIP = try nodeIp ?? addressDetector?.find() ?? ""
        let network = try network(nodeIP)
        let addresses = network.nodeAddresses.map(\.description).joined(separator: ",")
        if token != nil || tokenFile != nil || identityDir != nil {
            _ = try NodeFiles(dataDirectory: dataDir).removeCertificates(differingInCaseFrom: name)
        }
        if let identityDir {
            try NodeCertificate.ensure(
                name: name, address: addresses, dataDirectory: dataDir, identityDirectory: identityDir)
        }
        var configuration = WorkerConfiguration(
            name: name, network: network, dataDirectory: dataDir, masters: backends.compactMap(\.self))
        try applyFlags(to: &configuration)
        let logger = try log.logger("tern.worker", buffer: configuration.log)
        try attachMachine(to: &configuration, logger)
        configuration.nodeProxyCommand = NodeProxyCommand.line(configuration, tls, log)
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 2)
        try await join(configuration, addresses, group, logger)
        if joinOnly { Glibc.exit(0) }
        try await CloneCheck(configuration, group: group, logger: logger).run()
        ProcessMemory.startPeriodicTrimming(freeBytesMin: 0)
        let worker = try WorkerNode(configuration, group: group, logger: logger)
        let workerTask = Task { try await worker.run { SystemdNotifier.ready("takes pods") } }
        Task {
            await Signals.wait()
            ProgramRestart.notifyStopping()
            workerTask.cancel()
        }
        if let addressDetector {
            Task {
                await addressDetector.waitForChange(from: nodeIP, logger)
                ProgramRestart.request()
            }
        }
        try await workerTask.value
        try ProgramRestart.execIfRequested()
        Glibc.exit(0)
    }

    /// Reads the flags and their files as a start does.
    func check() throws {
        let backends: [Backend] = masters.split(separator: ",").compactMap { Backend(String($0)) }
        let address: String = try nodeIp ?? makeAddressDetector(towards: backends.first).find()
        var configuration: WorkerConfiguration = WorkerConfiguration(
            name: name, network: try network(address), dataDirectory: dataDir, masters: backends)
        try applyFlags(to: &configuration)
        try podNetwork.requireWireGuard()
        _ = try log.logger("tern.worker")
    }

    /// The part of `check` that a setup can make before the machine has its address and keys.
    func checkBeforeSetup() throws {
        try podNetwork.requireWireGuard()
        _ = try checkedRegistries()
    }

    private func applyFlags(to configuration: inout WorkerConfiguration) throws {
        try applyNetworkFlags(to: &configuration)
        try applyPodFlags(to: &configuration)
        try applyRegistryFlags(to: &configuration)
        try applyLimitFlags(to: &configuration)
        configuration.build = ProgramBuild.current
        configuration.rotatesCertificates = rotateCertificates
        configuration.tracing = try tracing.settings()
        configuration.tlsRules = try tls.rules()
    }

    private func attachMachine(to configuration: inout WorkerConfiguration, _ logger: Logger) throws {
        let orders: OrderService = OrderService(
            role: .worker, name: configuration.name, dataDirectory: dataDir,
            authorityFile: configuration.files.authority, pauseOrders: configuration.pauseOrders)
        configuration.control = MachineControl(allowsDrills: drills, orders: orders, logger: logger) {
            [address = configuration.network.nodeAddresses[0]] in
            try MachineControl.unplug(address, seconds: $0, logger)
        }
        guard let fencingWatchdog else { return }
        configuration.guardCommand = [executablePath(), "guard", fencingWatchdog]
    }

    private func makeAddressDetector(towards master: Backend?) throws -> NodeAddressDetector {
        try Files.makeDirectory(dataDir, mode: 0o700)
        let excludedRanges = [net.clusterCidr, net.serviceAddress, net.clusterDns].flatMap { $0.split(separator: ",") }
        return NodeAddressDetector(
            file: "\(dataDir)/address", master: master,
            excludedRanges: excludedRanges.compactMap { text in CIDR(text) ?? IPAddress(text).map { CIDR($0) } })
    }

    private func network(_ nodeIP: String) throws -> NodeNetwork {
        do {
            var network = try NodeNetwork(
                nodeIP: nodeIP, clusterCIDR: net.clusterCidr, serviceAddress: net.serviceAddress,
                clusterDNS: net.clusterDns)
            try network.findAddresses()
            return network
        } catch let error as WorkerError {
            throw ValidationError(error.description)
        }
    }

    private func applyNetworkFlags(to configuration: inout WorkerConfiguration) throws {
        configuration.clusterDomain = net.clusterDomain
        configuration.podNameServers = try net.podDns?.split(byte: ",", omittingEmptySubsequences: false).map { text in
            guard let address = IPAddress(text) else {
                throw ValidationError("--pod-dns has IP addresses, not '\(text)'")
            }
            return address
        }
        configuration.overlay = try podNetwork.backend()
        configuration.encryptsPodTraffic = podNetwork.encryptPodTraffic
        configuration.shieldsPods = podNetwork.shieldPods
        configuration.enforcesPolicies = podNetwork.networkPolicy
        configuration.proxiesServices = podNetwork.proxy
        if let overlayVni = net.overlayVni, OverlayPeer.tunnelNumber("\(overlayVni)") == nil {
            throw ValidationError("--overlay-vni is between 1 and 16777215, not \(overlayVni)")
        }
        configuration.tunnelNumber = net.overlayVni
        let sources = net.overlaySources.split(separator: ",").map { text in
            CIDR(text) ?? IPAddress(text).map { CIDR($0) }
        }
        guard !sources.contains(nil) else {
            throw ValidationError("--overlay-sources are addresses or ranges, not \(net.overlaySources)")
        }
        configuration.tunnelSources = sources.compactMap(\.self)
        configuration.announcesAddresses = net.announceLoadBalancers
        guard let metricsAddress = IPAddress(net.metricsBindAddress) else {
            throw ValidationError(
                "--metrics-bind-address is an IP address without a port, not '\(net.metricsBindAddress)'")
        }
        configuration.proxyStatusHost = metricsAddress.description
        configuration.pullProxy = PullProxy(worker: { name in getenv(name).map { String(cString: $0) } })
        configuration.opensFirewall = net.openFirewall
    }

    /// Applies the flags for the container runtime, sysctls, the node Lease, eviction, taints, static pods and image
    /// credentials.
    private func applyPodFlags(to configuration: inout WorkerConfiguration) throws {
        configuration.runtimeEndpoint = containerRuntimeEndpoint
        if let allowedUnsafeSysctls, !allowedUnsafeSysctls.isEmpty,
            !configuration.setAllowedSysctls(allowedUnsafeSysctls)
        {
            throw ValidationError(
                "--allowed-unsafe-sysctls: only parameters of a pod's own namespaces (net.*, kernel.shm*, kernel.msg*, "
                    + "kernel.sem, fs.mqueue.*), not \(allowedUnsafeSysctls)")
        }
        configuration.leaseSeconds = Int64(nodeLeaseDurationSeconds)
        guard (2...3600).contains(nodeLeaseRenewSeconds) else {
            throw ValidationError("--node-lease-renew-seconds must be from 2 to 3600, not \(nodeLeaseRenewSeconds)")
        }
        configuration.leaseRenewSeconds = nodeLeaseRenewSeconds
        if let evictionHard, !configuration.setEvictionThresholds(evictionHard) {
            throw ValidationError("--eviction-hard is malformed: \(evictionHard)")
        }
        if let registerWithTaints, registerWithTaints != "none", !configuration.setTaints(registerWithTaints) {
            throw ValidationError("--register-with-taints is malformed: \(registerWithTaints)")
        }
        configuration.manifestPath = podManifestPath?.isEmpty == true ? nil : podManifestPath
        if let manifestUrl, !manifestUrl.isEmpty, !configuration.setManifestURL(manifestUrl) {
            throw ValidationError("--manifest-url is no URL of HTTP or HTTPS: \(manifestUrl)")
        }
        switch (imageCredentialProviderConfig, imageCredentialProviderBinDir) {
        case (nil, nil): break
        case (let file?, let folder?): try configuration.setCredentialPlugins(file: file, directory: folder)
        default:
            throw ValidationError(
                "--image-credential-provider-config and --image-credential-provider-bin-dir go together")
        }
    }

    private func applyRegistryFlags(to configuration: inout WorkerConfiguration) throws {
        if let hosts = try checkedRegistries() { configuration.registryHosts = hosts }
        configuration.registryLoginFile = registryLoginFile
    }

    /// Reads both files of the registries, and returns the mirrors and CAs.
    private func checkedRegistries() throws -> RegistryHosts? {
        if let registryLoginFile { try WorkerConfiguration.requireRegistryLogins(in: registryLoginFile) }
        do { return try registryConfig.map { try RegistryHosts(try ConfigurationFile.read($0)) } } catch {
            throw ValidationError("--registry-config: \(error)")
        }
    }

    /// Applies the flags for NUMA, the Node, cgroups, pod limits, CPUs, image pulls and the machine's shutdown.
    private func applyLimitFlags(to configuration: inout WorkerConfiguration) throws {
        try topology.apply(to: &configuration)
        try node.apply(to: &configuration, isAddressChosen: nodeIp != nil)
        try cgroups.apply(to: &configuration)
        configuration.hasSeccompDefault = podLimits.seccompDefault
        // The flag says "unlimited" with -1, the configuration with 0.
        configuration.podProcessesMax = max(0, podLimits.podMaxPids)
        guard configuration.setCPUManager(policy: cpuManagerPolicy, reserved: reservedCpus) else {
            throw ValidationError(
                "--cpu-manager-policy is none or static; --reserved-cpus are some of this machine's processors, which "
                    + "static needs")
        }
        if let maxParallelImagePulls, maxParallelImagePulls < 1 {
            throw ValidationError("--max-parallel-image-pulls is at least 1, not \(maxParallelImagePulls)")
        }
        configuration.imagePullsMax = maxParallelImagePulls
        if !["0", "0s"].contains(shutdownGracePeriod),
            !configuration.setShutdown(period: shutdownGracePeriod, forCriticalPods: shutdownGracePeriodCriticalPods)
        {
            throw ValidationError(
                "--shutdown-grace-period \(shutdownGracePeriod) and --shutdown-grace-period-critical-pods "
                    + "\(shutdownGracePeriodCriticalPods) are times like 60s, the second one a part of the first")
        }
    }

    /// Requests the node's certificates from the masters, if a bootstrap token was given.
    private func join(
        _ configuration: WorkerConfiguration, _ addresses: String, _ group: MultiThreadedEventLoopGroup,
        _ logger: Logger
    ) async throws {
        // Does not read the token file once the node has its certificates, because the file may have been deleted.
        let hasCertificates = [configuration.files.certificate, configuration.files.servingCertificate].allSatisfy(
            Files.exists)
        if hasCertificates && tokenFile != nil { return }
        let secrets = try JoinSecrets(
            token: token, tokenFile: tokenFile, identityKey: nil, identityKeyFile: nil, read: SecretFile.words)
        guard let token = secrets.token else { return }
        guard NodeJoin.isToken(token) else { throw ValidationError("--token has the form abcdef.0123456789abcdef") }
        guard let caCertHash, caCertHash.hasPrefix("sha256:") else {
            throw ValidationError(
                "--token needs --ca-cert-hash sha256:...: without it anybody could pose as the cluster")
        }
        var nodeJoin = NodeJoin(
            node: configuration.name, address: addresses, servers: configuration.masters, token: token,
            authorityHash: caCertHash,
            files: configuration.files)
        nodeJoin.waitsForAdministrator = !joinOnly
        // Reports readiness to systemd before joining. Joining may wait indefinitely for the masters or for an
        // administrator's approval, and must not block the machine's boot.
        if !hasCertificates { SystemdNotifier.ready("joins the cluster") }
        try await nodeJoin.run(group: group, logger: logger)
    }
}

/// The hidden command with which `tern up` runs `GatewayServer`. `--clone` is the directory of the cluster.
package struct GatewayCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "gateway", abstract: "The development cluster's gateway.", shouldDisplay: false)
    @Option var clone: String
    @Option var port: Int
    @OptionGroup var log: LogArguments

    package init() {}

    package func run() async throws {
        Signals.installHandlers()
        ProcessMemory.limitMallocArenas()
        ProcessMemory.startPeriodicTrimming(freeBytesMin: 0)
        let exceptions = getenv("TERN_EGRESS_ALLOW").map { String(cString: $0) } ?? ""
        try await GatewayServer(
            layout: try Layout(baseDirectory: clone), port: port, egressExceptions: exceptions,
            logger: try log.logger("tern.gateway")
        ).run()
    }
}
