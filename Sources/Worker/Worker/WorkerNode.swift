// Assembles one worker: container runtime, kubelet and pod network. It keeps the node proxy running, which serves the
// pods' DNS, Services and way to the API. Stopping the worker leaves containers and node proxy running, and the next
// start adopts them.
import API
import APIClient
import CRI
import Glibc
import KernelNetwork
import Kubelet
import Logging
import NIOCore
import NetBalancer
import NetHTTP
import NetPKI
import NetworkAgents
import NodeHost
import NodeSetup
import NodeTrials
import Pods
import Polling
import ProcessLog
import ServiceRules
import Supervision
import System
import Tracing

package final class WorkerNode: Sendable {
    private let configuration: WorkerConfiguration
    private let group: any EventLoopGroup
    private let logger: Logger
    /// A thread with raised priority for the node's Lease, which must not wait for other work.
    private let urgentLoop = UrgentLoop()
    /// This worker reaches the masters through the node proxy's balancer.
    private let proxy: NodeProxyLink
    private let client: RESTClient
    /// A separate client on `urgentLoop`, used only for heartbeats and the node's Lease.
    private let leaseClient: RESTClient
    private let clientTLS: ClientTLS
    private let servingTLS: ServerTLS
    /// Sets up the pod network.
    private let network: NetworkAgent
    private let hostPorts: HostPortAgent
    /// Enforces NetworkPolicies; nil if another program does.
    private let policies: PolicyAgent?
    private let fence: NodeFence
    /// Asks other machines on `urgentLoop`, with the node's certificate.
    private let probeClient: HTTPClient
    /// Collects the outcomes of trials and the repairs.
    private let board: TrialBoard
    private let tables: KeptTables
    private let lastKnown: LastKnown

    /// Reads the certificates; nothing is started yet.
    package init(_ configuration: WorkerConfiguration, group: any EventLoopGroup, logger: Logger) throws {
        self.configuration = configuration
        self.group = group
        self.logger = logger
        let authority = try PrivateFile.read(configuration.files.authority)
        let tls = try ClientTLS(trustRootsPEM: authority, identity: try configuration.files.clientIdentity())
        clientTLS = tls
        servingTLS = try ServerTLS(
            identity: try configuration.files.servingIdentity(), clientCAPEM: authority, rules: configuration.tlsRules)
        self.fence = try NodeFence(node: configuration.name, guard: configuration.guardCommand, logger: logger)
        probeClient = HTTPClient(
            configuration: HTTPClientConfiguration(tls: tls), group: urgentLoop.group, logger: logger)
        let board = TrialBoard(node: configuration.name, trials: configuration.trials, logger: logger)
        let (tables, lastKnown) = (KeptTables(), LastKnown(folder: configuration.knownFolder, logger: logger))
        (self.board, self.tables, self.lastKnown) = (board, tables, lastKnown)
        proxy = NodeProxyLink(logger: logger)
        var clientSettings = RESTClientConfiguration(
            servers: ["https://127.0.0.1:\(configuration.balancerPort)"], tls: tls)
        clientSettings.node = configuration.name
        client = try RESTClient(clientSettings, group: group, logger: logger)
        clientSettings.fitTimeouts(intoLeaseOf: configuration.leaseSeconds)
        leaseClient = try RESTClient(clientSettings, group: urgentLoop.group, logger: logger)
        let network = configuration.network
        let recalling = RecallingClient(client, lastKnown)
        self.network = NetworkAgent(
            configuration: configuration, client: recalling, tables: tables, board: board, logger: logger)
        hostPorts = HostPortAgent(
            families: network.families, reserved: configuration.reservedPlaces, tables: tables, logger: logger)
        policies = configuration.makePolicyAgent(client, lastKnown, tables, logger)
    }

    /// Runs until the task is cancelled or a component fails. `started` is called once the worker listens on its
    /// addresses and its own runtime is up.
    package func run(started: () -> Void = {}) async throws {
        let addresses = configuration.network
        for family in addresses.familiesWithoutAddress {
            logger.warning(
                """
                the cluster has \(family.rawValue) addresses, this node has none: name one with --node-ip, or restart \
                later
                """
            )
        }
        try LocalAddresses.add((addresses.serviceAddresses + addresses.dnsAddresses).map(\.description))
        NetworkSettings.loadConntrackModule(logger)
        NetworkSettings.apply(addresses.families, addresses.nodeAddresses, logger)
        if MachineSettings.isInHostNamespaces { try MachineSettings().apply(configuration.machineSettings, logger) }
        try externalNetworking.removeOwnSetup()
        let proxyKeeper = NodeProxyKeeper(configuration, link: proxy, logger: logger)
        try await proxyKeeper.start()
        try upkeep.begin(client)
        if fence.gate.agent == nil, !NodeFence.dismissGuard() { logger.error("the fencing guard does not end") }
        let containerd = makeOwnContainerd()
        try await containerd?.start()
        let kubelet = try await makeKubelet(containerd)
        let watch = machineWatch
        logger.info("worker started", metadata: ["name": "\(configuration.name)"])
        started()
        do {
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { try await kubelet.run() }
                // `.foreign` means that another program provides the pod network (`--overlay none`).
                if configuration.overlay != .foreign { group.addTask { await self.network.run() } }
                group.addTask { await self.hostPorts.run() }
                if fence.gate.agent != nil {
                    group.addTask { await self.fence.run(self.client, self.probeClient, self.board) }
                    group.addTask { await self.fence.gate.keepReporting(self.client) }
                }
                if let policies = self.policies { group.addTask { await policies.run() } }
                group.addTask { await self.makeMasterList(kubelet, watch).run() }
                if configuration.rotatesCertificates {
                    group.addTask { await self.makeCertificateRotation(kubelet.metrics).run() }
                    group.addTask { await self.nodeReturn.run() }
                }
                group.addTask { await proxyKeeper.run { self.giveOrders(&$0, kubelet) } }
                group.addTask { try await self.upkeep.run() }
                group.addTask { try await watch.run() }
                group.addTask { await self.firewallAgent.run() }
                if let containerd { group.addTask { await containerd.run() } }
                // The first component that ends, or throws, stops all the others.
                try await group.next()
                group.cancelAll()
            }
        } catch is CancellationError {
            logger.info("worker stopped")
        }
    }

    /// The impairment that an earlier worker has found holds until this one's trials have outcomes.
    private func giveOrders(_ orders: inout NodeProxyOrders, _ kubelet: Kubelet) {
        orders.impairment = board.trialImpairment ?? orders.impairment
        orders.isStopping = kubelet.isShuttingDown
        orders.stepsAside = fence.isCutOff() || orders.isStopping
    }

    /// Returns the task that polls the masters for their addresses, CAs, token key and failover times.
    private func makeMasterList(_ kubelet: Kubelet, _ watch: MachineWatch) -> MasterList {
        let keys = KeyFollower(
            node: configuration.name, files: configuration.files, client: client, clientTLS: clientTLS,
            servingTLS: servingTLS, now: .now, logger: logger)
        return MasterList(
            file: configuration.mastersFile, client: client, logger: logger,
            changedAt: { [proxy] in proxy.mastersChangedAt },
            onSettings: { settings in
                watch.follow(FailoverTimes(announced: settings[FailoverTimes.settingsKey]?.int))
                await keys.follow(settings, now: .now) { kubelet.dropTokens(ofOthersThan: $0) }
            })
    }

    private var nodeReturn: NodeReturn {
        NodeReturn(
            files: configuration.files,
            masters: Set(configuration.masters + MasterList.saved(configuration.mastersFile)).sorted(),
            clientTLS: clientTLS, servingTLS: servingTLS, group: group, logger: logger)
    }

    private var externalNetworking: ExternalNetworking { ExternalNetworking(configuration, logger: logger) }

    private var upkeep: NetworkUpkeep {
        NetworkUpkeep(
            configuration: configuration, tables: tables, proxy: proxy, network: network, hostPorts: hostPorts,
            lastKnown: lastKnown, board: board, logger: logger)
    }

    private var machineWatch: MachineWatch {
        MachineWatch(network, proxy, logger: logger) {
            [leaseClient, name = configuration.name] (silences: [String: Int64]) async throws(StatusError) in
            try await leaseClient.report(Silences(silences), from: name)
        }
    }

    private var firewallAgent: FirewallAgent {
        FirewallAgent(
            checks: configuration.network.podNetworks.map {
                FirewallCheck($0, services: configuration.localServices)
            },
            opensFirewall: configuration.opensFirewall, logger: logger)
    }

    private func makeCertificateRotation(_ metrics: MetricsRegistry) -> CertificateRotation {
        CertificateRotation(
            node: configuration.name, addresses: configuration.network.nodeAddresses.map(\.description),
            files: configuration.files, client: client,
            clientTLS: clientTLS, servingTLS: servingTLS, metrics: metrics, logger: logger)
    }

    /// Returns the worker's own containerd, or nil if the operator has configured an external runtime.
    private func makeOwnContainerd() -> ContainerdKeeper? {
        guard configuration.runtimeEndpoint == nil else {
            // Link the CNI plugins into /opt/cni/bin anyway, because most runtimes search only there.
            _ = CNIPlugins().linkIntoOneDirectory(logger)
            if !configuration.registryHosts.isEmpty { logger.warning("an external runtime ignores --registry-config") }
            return nil
        }
        var containerd = Containerd(
            dataDirectory: configuration.dataDirectory, logFile: "\(configuration.dataDirectory)/containerd.log",
            proxy: configuration.pullProxy)
        containerd.snapshotter = Snapshotter.choose(in: configuration.dataDirectory, logger)
        // A worker on a full disk must still start, because it frees that disk.
        do throws(FileError) {
            for registry in try configuration.registryHosts.install(in: containerd.hostsFolder) {
                logger.notice("this machine's own hosts.toml for \(registry) overrides --registry-config")
            }
        } catch { logger.error("the settings of --registry-config are not in force: \(error)") }
        return ContainerdKeeper(
            containerd, node: configuration.name, client: client, group: group, logger: logger)
    }

    private func makeKubelet(_ containerd: ContainerdKeeper?) async throws -> Kubelet {
        let endpoint = configuration.runtimeEndpoint ?? "unix://\(Containerd.socket)"
        let addresses = configuration.network
        var settings = KubeletConfiguration(
            nodeName: configuration.name, nodeIPs: addresses.nodeAddresses.map(\.description))
        settings.build = configuration.build
        settings.traits = configuration.traits
        settings.listenHost = addresses.wildcardAddress
        settings.runtimeEndpoint = endpoint
        settings.runtimeProblem = { containerd?.problem }
        let networkFile = CNIConfigurationFile(logger: logger)
        (settings.networkFile, settings.hasPlainNetwork) = (networkFile.path, { networkFile.isPlain })
        settings.clusterDNS = (configuration.podNameServers ?? addresses.dnsAddresses).map(\.description)
        settings.clusterDomain = configuration.clusterDomain
        settings.allowedSysctls = configuration.allowedSysctls
        settings.sandboxImage = PauseImage.reference
        settings.port = configuration.kubeletPort
        settings.healthPort = configuration.kubeletHealthPort
        settings.taints = configuration.taints
        settings.labels = configuration.labels
        settings.control = configuration.control
        settings.cloud = configuration.cloud
        settings.limits = configuration.limits
        settings.resolvConf = configuration.resolvConf
        settings.leaseSeconds = configuration.leaseSeconds
        settings.serverTLS = servingTLS
        settings.evictionThresholds = configuration.evictionThresholds
        settings.credentialPlugins = configuration.credentialPlugins
        settings.credentialPluginDirectory = configuration.credentialPluginDirectory
        settings.registryLoginFile = configuration.registryLoginFile
        settings.programs = .ofThisMachine
        settings.imagePullsMax = configuration.imagePullsMax
        (settings.shutdown, settings.pauseOrders) = (configuration.shutdown, configuration.pauseOrders)
        settings.reservedProcessors = configuration.reservedProcessors
        settings.topology = configuration.topology
        settings.swapBehavior = configuration.swapBehavior
        settings.groupDriver = configuration.groupDriver
        settings.endsSingleProcesses = configuration.endsSingleProcesses
        settings.hasSeccompDefault = configuration.hasSeccompDefault
        settings.podProcessesMax = configuration.podProcessesMax
        settings.userIDs = userIDs()
        settings.tracer = try configuration.tracing.map {
            try Tracer($0, service: "tern-worker", instance: configuration.name, group: group, logger: logger)
        }
        settings.ownLogs = ComponentLogs(configuration.log, host: configuration.name, components: ["kube-proxy"])
        settings.staticPodDirectory = configuration.manifestPath
        settings.staticPodURL = configuration.manifestURL
        let metrics = MetricsRegistry()
        client.count(in: metrics)
        leaseClient.count(in: metrics)
        let runtimeMetrics = RuntimeMetrics(metrics)
        let runtime = RuntimeClient.connect(endpoint: endpoint, group: group).client.reportingCalls {
            // The arguments are the CRI method's name, the call's duration and whether it succeeded.
            runtimeMetrics.record($0, seconds: $1 / .seconds(1), isGood: $2)
        }
        let (network, hostPorts, policies) = (network, hostPorts, policies)
        let external = configuration.overlay == .foreign ? externalNetworking : nil
        // The reason why the node's network is not ready, or nil. With an external network, `network` is not asked.
        settings.networkProblem = { external.map(\.problem) ?? network.problem }
        if external == nil { settings.isAddressLost = { network.hasLost($0) } }
        return try Kubelet(
            configuration: settings, client: client, runtime: runtime, group: group, logger: logger,
            metrics: metrics, urgent: urgentLoop, leaseClient: leaseClient, heartbeats: heartbeats, fence: fence.gate,
            trials: { [board] in board.report }, onPodCIDRs: { network.setPodRanges($0) },
            onHostPorts: { hostPorts.set($0) }, onNetworkedPods: { policies?.set($0) },
            onPodAddresses: { [proxy] addresses in proxy.order { $0.pods = addresses } },
            admitPod: { try await policies?.admit($0) })
    }

    private var heartbeats: NodeLease.Heartbeats? {
        guard configuration.leaseRenewSeconds * 1000 > FailoverTimes.Heartbeat.interval else { return nil }
        return NodeLease.Heartbeats(renewEvery: configuration.leaseRenewSeconds * .second) {
            [leaseClient, name = configuration.name] () async throws(StatusError) in
            try await leaseClient.sendHeartbeat(of: name)
        }
    }

    /// Returns the ID pool for pods' user namespaces: the range in /etc/subuid and /etc/subgid, or else all IDs above
    /// the machine's own. If those files are invalid, the pool holds no range.
    private func userIDs() -> ClosedRange<UInt32> {
        func text(_ path: String) throws(FileError) -> String { Files.exists(path) ? try Files.text(path) : "" }
        do {
            return try UserRanges.delegated(users: try text("/etc/subuid"), groups: try text("/etc/subgid"))
                ?? UserRanges.defaultPool
        } catch {
            logger.error(
                "invalid /etc/subuid or /etc/subgid: pods cannot use user namespaces", metadata: ["error": "\(error)"])
            return 0...0
        }
    }
}
