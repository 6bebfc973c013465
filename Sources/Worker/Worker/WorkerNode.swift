// Assembles one worker: API load balancer, container runtime, kubelet, proxy, network and DNS in one process. Stopping
// the worker leaves containers running, and the next start adopts them. `System` is re-exported because many functions
// of this module throw its `FileError`.
import API
import APIClient
import CRI
import DNSServer
import Glibc
import Kubelet
import Logging
import NIOCore
import NetBalancer
import NetHTTP
import NetPKI
import Network
import NetworkAgents
import NodeHost
import NodeSetup
import NodeTrials
import Pods
import ProcessLog
import Proxy
import Supervision
import System
import Tracing

package final class WorkerNode: Sendable {
    private let configuration: WorkerConfiguration
    private let group: any EventLoopGroup
    private let logger: Logger
    /// A thread with raised priority for the balancer and the node's Lease, which must not wait for other work.
    private let urgentLoop = UrgentLoop()
    /// The local TCP load balancer through which this worker and its pods reach a healthy master.
    private let balancer: Balancer
    private let client: RESTClient
    /// A separate client on `urgentLoop`, used only for heartbeats and the node's Lease.
    private let leaseClient: RESTClient
    private let clientTLS: ClientTLS
    private let servingTLS: ServerTLS
    /// Keeps the Service proxy's rules and the DNS zone up to date.
    private let services: ServiceAgent
    /// Answers ARP and neighbour discovery for load balancer addresses; nil if that is disabled.
    private let announcer: AddressAnnouncer?
    /// Sets up the pod network.
    private let network: NetworkAgent
    private let dns: DNSService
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
        balancer = Balancer(
            backends: configuration.masters + MasterList.saved(configuration.mastersFile),
            listenGroup: urgentLoop.group, executor: urgentLoop,
            probe: TermProbe(probeClient).check(reportingTo: board), logger: logger)
        var clientSettings = RESTClientConfiguration(
            servers: ["https://127.0.0.1:\(configuration.balancerPort)"], tls: tls)
        clientSettings.node = configuration.name
        client = try RESTClient(clientSettings, group: group, logger: logger)
        // Time out Lease requests after a quarter of the Lease's duration, which leaves time for retries.
        clientSettings.timeout = .seconds(max(1, configuration.leaseSeconds / 4))
        clientSettings.timeoutFactorMax = 5
        leaseClient = try RESTClient(clientSettings, group: urgentLoop.group, logger: logger)
        let (network, fence) = (configuration.network, self.fence)
        let dnsAddresses = network.dnsAddresses.map(\.description)
        guard let zone = Zone(domain: configuration.clusterDomain, servers: dnsAddresses) else {
            throw WorkerError("not a domain name: \(configuration.clusterDomain)")
        }
        let sharedZone = SharedZone(zone)
        announcer =
            configuration.announcesAddresses && configuration.proxiesServices
            ? try AddressAnnouncer(
                nodeAddress: network.nodeAddresses[0], logger: logger, isCutOff: fence.isCutOff,
                impairment: { board.impairment }) : nil
        let isEmpty: Bool = configuration.overlay != .foreign && !NetworkSettings.hasPodDevices
        let recalling = RecallingClient(client, lastKnown, emptyNode: isEmpty ? configuration.name : nil)
        services = ServiceAgent(
            client: recalling, node: configuration.name, places: configuration.proxyPlaces, zone: sharedZone,
            announcer: announcer,
            own: OwnServiceAgent(configuration, balancer: balancer, tables: tables, logger: logger),
            board: board, logger: logger.forComponent("kube-proxy"))
        self.network = NetworkAgent(
            configuration: configuration, client: recalling, tables: tables, board: board, logger: logger)
        hostPorts = HostPortAgent(
            families: network.families, reserved: configuration.reservedPlaces, tables: tables, logger: logger)
        policies = configuration.makePolicyAgent(client, lastKnown, tables, logger)
        // `nameServerWatch` supplies the upstream servers in `run`.
        dns = DNSService(
            configuration: DNSConfiguration(
                hosts: dnsAddresses, port: configuration.dnsPort, domain: configuration.clusterDomain,
                upstreams: []),
            zone: sharedZone, group: group, logger: logger)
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
        nameServerWatch.reload(ifChangedFrom: nil)
        try await listen()
        NetworkSettings.loadConntrackModule(logger)
        NetworkSettings.apply(addresses.families, addresses.nodeAddresses, logger)
        if MachineSettings.isInHostNamespaces { try MachineSettings().apply(configuration.machineSettings, logger) }
        try externalNetworking.removeOwnSetup()
        try upkeep.begin(client)
        try announcer?.start()
        if fence.gate.agent == nil, !NodeFence.dismissGuard() { logger.error("the fencing guard does not end") }
        let containerd = makeOwnContainerd()
        try await containerd?.start()
        let kubelet = try await makeKubelet(containerd)
        let healthServers = await startProxyHealth()
        let services = services
        let healthChecks = HealthCheckPorts(host: addresses.wildcardAddress, group: group, logger: logger) {
            services.health.isHealthy(at: wallMilliseconds())
        }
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
                group.addTask { await self.makeMasterList(kubelet).run() }
                if configuration.rotatesCertificates {
                    group.addTask { await self.makeCertificateRotation(kubelet.metrics).run() }
                    group.addTask { await self.nodeReturn.run() }
                }
                group.addTask { try await self.services.run(healthChecks) }
                group.addTask { try await self.upkeep.run() }
                if let taken = announcer?.taken {
                    group.addTask { try await taken.keepReporting(self.configuration.name, self.client, self.logger) }
                }
                group.addTask { await self.firewallAgent.run() }
                group.addTask { await self.nameServerWatch.run() }
                if let containerd { group.addTask { await containerd.run() } }
                // The first component that ends, or throws, stops all the others.
                try await group.next()
                group.cancelAll()
            }
        } catch is CancellationError {
            logger.info("worker stopped")
        }
        announcer?.stop()
        await healthChecks.stop()
        for server in healthServers { await server.stop(grace: .seconds(1)) }
        await dns.stop()
        await balancer.stop()
    }

    /// Starts the API load balancer and the DNS server, on sockets that are handed over from one worker process to the
    /// next.
    private func listen() async throws {
        let socketKeeper = SocketKeeper(dataDirectory: configuration.dataDirectory, logger: logger)
        let hosts = ["127.0.0.1"] + configuration.network.serviceAddresses.map(\.description)
        let apiEndpoints = try hosts.map { try ListenEndpoint(.tcp, host: $0, port: configuration.balancerPort) }
        let dnsEndpoints = try configuration.network.dnsAddresses.map { address in
            let (host, port) = (address.description, configuration.dnsPort)
            return (try ListenEndpoint(.udp, host: host, port: port), try ListenEndpoint(.tcp, host: host, port: port))
        }
        let sockets = try socketKeeper.open(apiEndpoints + dnsEndpoints.flatMap { [$0, $1] })
        for (host, endpoint) in zip(hosts, apiEndpoints) {
            _ = try await balancer.listen(host: host, port: configuration.balancerPort, socket: sockets[endpoint])
        }
        let dnsSockets = dnsEndpoints.compactMap { udp, tcp in
            sockets[udp].flatMap { udpSocket in sockets[tcp].map { tcpSocket in (udpSocket, tcpSocket) } }
        }
        try await dns.start(dnsSockets)
        services.onDNSAdditions { [dns] in dns.use($0) }
    }

    /// Returns the task that polls the masters for their addresses and for the cluster's current CAs and token key.
    private func makeMasterList(_ kubelet: Kubelet) -> MasterList {
        let keys = KeyFollower(
            node: configuration.name, files: configuration.files, client: client, clientTLS: clientTLS,
            servingTLS: servingTLS, now: .now, logger: logger)
        return MasterList(
            configured: configuration.masters, file: configuration.mastersFile, client: client, balancer: balancer,
            logger: logger, changedAt: { [services] in services.mastersChangedAt },
            onSettings: { settings in await keys.follow(settings, now: .now) { kubelet.dropTokens(ofOthersThan: $0) } })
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
            configuration: configuration, tables: tables, services: services, network: network, hostPorts: hostPorts,
            balancer: balancer, lastKnown: lastKnown, group: group, board: board, logger: logger)
    }

    private var nameServerWatch: NameServerWatch {
        NameServerWatch(
            file: configuration.resolvConf, own: configuration.localServices.map(\.address), dns: dns, logger: logger)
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
            return nil
        }
        var containerd = Containerd(
            dataDirectory: configuration.dataDirectory, logFile: "\(configuration.dataDirectory)/containerd.log",
            proxy: configuration.pullProxy)
        containerd.snapshotter = Snapshotter.choose(in: configuration.dataDirectory, logger)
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
        settings.networkFile = CNIConfigurationFile(logger: logger).path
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
        settings.programs = .ofThisMachine
        settings.imagePullsMax = configuration.imagePullsMax
        settings.shutdown = configuration.shutdown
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
            admitPod: { try await policies?.admit($0) })
    }

    private var heartbeats: NodeLease.Heartbeats? {
        guard configuration.leaseRenewSeconds > 2 else { return nil }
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

    /// Starts the proxy's health servers. If another program proxies Services, their ports stay free for it.
    private func startProxyHealth() async -> [HTTPServer] {
        guard configuration.proxiesServices else { return [] }
        let endpoints = [
            (configuration.network.wildcardAddress, configuration.proxyHealthPort),
            (configuration.proxyStatusHost, configuration.proxyStatusPort)
        ]
        var servers: [HTTPServer] = []
        for (host, port) in endpoints {
            if let server = await startProxyHealthServer(host, port) { servers.append(server) }
        }
        return servers
    }

    /// Serves `/healthz`, `/livez` and `/proxyMode` as kube-proxy does. If the port is in use, the worker logs that and
    /// continues.
    private func startProxyHealthServer(_ host: String, _ port: Int) async -> HTTPServer? {
        let services = services
        let started = wallMilliseconds()
        let servesMetrics = port == configuration.proxyStatusPort
        let service = HTTPClosureService { request, response in
            if servesMetrics, request.path == "/metrics" {
                return response.send(
                    status: 200, headers: [("content-type", MetricsRegistry.contentType)],
                    body: ByteBuffer(string: services.metrics.registry.render()))
            }
            if request.path == "/proxyMode" {
                return response.send(
                    status: 200, headers: [("content-type", "text/plain; charset=utf-8")],
                    body: ByteBuffer(string: "nftables"))
            }
            let health = services.health.httpResponse(request.path, at: wallMilliseconds(), started: started)
            guard let (status, body) = health else {
                return response.send(
                    status: 404, headers: [("content-type", "text/plain; charset=utf-8")],
                    body: ByteBuffer(string: "404 page not found\n"))
            }
            response.send(
                status: status, headers: [("content-type", "application/json"), ("x-content-type-options", "nosniff")],
                body: ByteBuffer(string: body))
        }
        let server = HTTPServer(
            configuration: HTTPServerConfiguration(host: host, port: port), service: service, group: group,
            logger: logger)
        do {
            _ = try await server.start()
            return server
        } catch {
            logger.error("proxy: cannot start the health server on \(host):\(port): \(error)")
            return nil
        }
    }
}
