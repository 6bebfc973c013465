// Assembles one worker: API load balancer, container runtime, kubelet, proxy, network and DNS in one process. Stopping
// the worker leaves containers running, and the next start adopts them. `System` is re-exported because many functions
// of this module throw its `FileError`.
@_exported import System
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
import NodeHost
import Pods
import ProcessLog
import Proxy
import Tracing

package final class WorkerNode: Sendable {
    private let configuration: WorkerConfiguration
    private let group: any EventLoopGroup
    private let logger: Logger
    /// Runs the balancer and the node's lease, which must not wait for other work.
    private let urgent = UrgentLoop()
    private let balancer: Balancer
    private let client: RESTClient
    private let leaseClient: RESTClient
    private let clientTLS: ClientTLS
    private let servingTLS: ServerTLS
    private let services: ServiceAgent
    private let announcer: AddressAnnouncer?
    private let network: NetworkAgent
    private let dns: DNSService
    private let hostPorts: HostPortAgent
    /// Enforces NetworkPolicies; nil if another program does.
    private let policies: PolicyAgent?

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
        let prober = HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: urgent.group, logger: logger)
        balancer = Balancer(
            backends: configuration.masters + MasterList.known(configuration.mastersFile),
            listenGroup: urgent.group, executor: urgent,
            probe: MasterProbe(prober).check(_:within:), logger: logger)
        var masters = RESTClientConfiguration(
            servers: ["https://127.0.0.1:\(configuration.balancerPort)"], tls: tls)
        client = try RESTClient(masters, group: group, logger: logger)
        // Time out Lease requests after a quarter of the Lease's duration, which leaves time for retries.
        masters.timeout = .seconds(max(1, configuration.leaseSeconds / 4))
        leaseClient = try RESTClient(masters, group: urgent.group, logger: logger)
        let network = configuration.network
        let dnsAddresses = network.dnsAddresses.map(\.description)
        guard let zone = Zone(domain: configuration.clusterDomain, servers: dnsAddresses) else {
            throw WorkerError("not a domain name: \(configuration.clusterDomain)")
        }
        let shared = SharedZone(zone)
        announcer =
            configuration.announcesAddresses && configuration.hasProxy
            ? try AddressAnnouncer(nodeAddress: network.nodeAddresses[0], logger: logger) : nil
        services = ServiceAgent(
            client: client, node: configuration.name, places: configuration.proxyPlaces, zone: shared,
            announcer: announcer, logger: logger.part("kube-proxy"))
        self.network = NetworkAgent(configuration: configuration, client: client, logger: logger)
        hostPorts = HostPortAgent(families: network.families, reserved: configuration.reservedPlaces, logger: logger)
        policies =
            configuration.hasPolicies
            ? PolicyAgent(
                node: configuration.name, families: network.families, services: configuration.localServices,
                client: client, logger: logger) : nil
        dns = DNSService(
            configuration: DNSConfiguration(
                hosts: dnsAddresses, port: configuration.dnsPort, domain: configuration.clusterDomain,
                upstreams: []),
            zone: shared, group: group, logger: logger)
    }

    /// Runs until the task is cancelled or a component fails. `started` is called once the worker listens on its
    /// addresses and its own runtime is up.
    package func run(started: () -> Void = {}) async throws {
        let addresses = configuration.network
        for family in addresses.lackingFamilies {
            logger.warning(
                """
                the cluster has \(family.rawValue) addresses, this node has none: name one with --node-ip, or restart \
                later
                """
            )
        }
        try LocalAddresses.add((addresses.serviceAddresses + addresses.dnsAddresses).map(\.description))
        nameServers.look(after: nil)
        try await listen()
        NetworkSettings.loadTracking(logger)
        NetworkSettings.apply(addresses.families, addresses.nodeAddresses, logger)
        if MachineSettings.areOurs { try MachineSettings().apply(configuration.machineSettings, logger) }
        try loadNodeTables()
        try foreign.makeWay()
        try announcer?.start()
        let containerd = ownRuntime()
        let child = try containerd?.ensureRunning(logger)
        let kubelet = try await makeKubelet()
        let health = await startProxyHealth()
        let services = services
        let checks = HealthCheckPorts(host: addresses.everyAddress, group: group, logger: logger) {
            services.health.isHealthy(at: wallMilliseconds())
        }
        logger.info("worker started", metadata: ["name": "\(configuration.name)"])
        started()
        do {
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { try await kubelet.run() }
                if configuration.overlay != .foreign { group.addTask { await self.network.run() } }
                group.addTask { await self.hostPorts.run() }
                if let policies = self.policies { group.addTask { await policies.run() } }
                group.addTask { await self.masters(kubelet).run() }
                if configuration.rotatesCertificates { group.addTask { await self.rotation(kubelet.metrics).run() } }
                group.addTask { try await self.services.run(checks) }
                group.addTask { await self.tables.run(self.repair) }
                group.addTask { await self.firewall.run() }
                group.addTask { await self.nameServers.run() }
                if let containerd { group.addTask { await containerd.keepRunning(child, logger: self.logger) } }
                try await group.next()
                group.cancelAll()
            }
        } catch is CancellationError {
            logger.info("worker stopped")
        }
        announcer?.stop()
        await checks.stop()
        for server in health { await server.stop(grace: .seconds(1)) }
        await dns.stop()
        await balancer.stop()
    }

    /// Starts the API load balancer and the DNS server, on sockets that are handed over from one worker process to the
    /// next.
    private func listen() async throws {
        let keeper = SocketKeeper(dataDirectory: configuration.dataDirectory, logger: logger)
        let hosts = ["127.0.0.1"] + configuration.network.serviceAddresses.map(\.description)
        let masters = try hosts.map { try ListeningPlace(.tcp, host: $0, port: configuration.balancerPort) }
        let names = try configuration.network.dnsAddresses.map { address in
            let (host, port) = (address.description, configuration.dnsPort)
            return (try ListeningPlace(.udp, host: host, port: port), try ListeningPlace(.tcp, host: host, port: port))
        }
        let sockets = try keeper.open(masters + names.flatMap { [$0, $1] })
        for (host, place) in zip(hosts, masters) {
            _ = try await balancer.listen(host: host, port: configuration.balancerPort, socket: sockets[place])
        }
        let pairs = names.compactMap { datagrams, streams in
            sockets[datagrams].flatMap { first in sockets[streams].map { (first, $0) } }
        }
        try await dns.start(pairs)
    }

    private func masters(_ kubelet: Kubelet) -> MasterList {
        let keys = KeyFollower(
            node: configuration.name, files: configuration.files, client: client, clientTLS: clientTLS,
            servingTLS: servingTLS, now: .now, logger: logger)
        return MasterList(
            configured: configuration.masters, file: configuration.mastersFile, client: client, balancer: balancer,
            logger: logger
        ) { settings in await keys.follow(settings, now: .now) { kubelet.dropTokens(ofOthersThan: $0) } }
    }

    private var foreign: ForeignParts { ForeignParts(configuration, logger: logger) }

    private var tables: TableWatch { TableWatch(NodeTable.families(configuration.localServices), logger) }

    private var nameServers: NameServerWatch {
        NameServerWatch(
            file: configuration.resolvConf, own: configuration.localServices.map(\.address), dns: dns, logger: logger)
    }

    private var firewall: FirewallAgent {
        FirewallAgent(
            checks: configuration.network.podNetworks.map {
                FirewallCheck($0, services: configuration.localServices)
            },
            opensFirewall: configuration.opensFirewall, logger: logger)
    }

    private func rotation(_ metrics: MetricsRegistry) -> CertificateRotation {
        CertificateRotation(
            node: configuration.name, addresses: configuration.network.nodeAddresses.map(\.description),
            files: configuration.files, client: client,
            clientTLS: clientTLS, servingTLS: servingTLS, metrics: metrics, logger: logger)
    }

    /// Returns the worker's own containerd, or nil if the operator has configured an external runtime.
    private func ownRuntime() -> Containerd? {
        guard configuration.runtimeEndpoint == nil else {
            // Link the CNI plugins into /opt/cni/bin anyway, because most runtimes search only there.
            _ = NetworkPlugins().gather(logger)
            return nil
        }
        var environment = ["PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"]
        if let proxy = configuration.egressProxy {
            for name in ["HTTP_PROXY", "HTTPS_PROXY"] { environment[name] = proxy }
            environment["NO_PROXY"] = configuration.egressDirect ?? ""
        }
        return Containerd(
            dataDirectory: configuration.dataDirectory, logFile: "\(configuration.dataDirectory)/containerd.log",
            environment: environment)
    }

    private func makeKubelet() async throws -> Kubelet {
        let endpoint = configuration.runtimeEndpoint ?? "unix://\(Containerd.socket)"
        let addresses = configuration.network
        var settings = KubeletConfiguration(
            nodeName: configuration.name, nodeIPs: addresses.nodeAddresses.map(\.description))
        settings.build = configuration.build
        settings.listenHost = addresses.everyAddress
        settings.runtimeEndpoint = endpoint
        settings.networkFile = NetworkFile(logger: logger).path
        settings.clusterDNS = addresses.dnsAddresses.map(\.description)
        settings.clusterDomain = configuration.clusterDomain
        settings.allowedSysctls = configuration.allowedSysctls
        settings.sandboxImage = PauseImage.reference
        settings.port = configuration.kubeletPort
        settings.healthPort = configuration.kubeletHealthPort
        settings.taints = configuration.taints
        settings.labels = configuration.labels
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
        let calls = RuntimeMetrics(metrics)
        let runtime = RuntimeClient.connect(endpoint: endpoint, group: group).client.noting {
            calls.note($0, seconds: $1 / .seconds(1), isGood: $2)
        }
        let (network, hostPorts, policies) = (network, hostPorts, policies)
        let foreign = configuration.overlay == .foreign ? foreign : nil
        settings.networkProblem = { foreign.map(\.problem) ?? network.problem }
        return try Kubelet(
            configuration: settings, client: client, runtime: runtime, group: group, logger: logger,
            metrics: metrics, urgent: urgent, leaseClient: leaseClient, onPodCIDRs: { network.setPodRanges($0) },
            onHostPorts: { hostPorts.set($0) }, onNetworkedPods: { policies?.set($0) },
            admitPod: { try await policies?.admit($0) })
    }

    /// Returns the ID pool for pods' user namespaces: the range in /etc/subuid and /etc/subgid, or else all IDs above
    /// the machine's own. If those files are invalid, the pool holds no range.
    private func userIDs() -> ClosedRange<UInt32> {
        func text(_ path: String) throws(FileError) -> String { Files.exists(path) ? try Files.text(path) : "" }
        do {
            return try UserRanges.delegated(users: try text("/etc/subuid"), groups: try text("/etc/subgid"))
                ?? UserRanges.everything
        } catch {
            logger.error("no pod gets a user namespace", metadata: ["error": "\(error)"])
            return 0...0
        }
    }

    private func loadNodeTables() throws {
        try NFTables().run(NodeTable.text(configuration.localServices))
        // Skip the anti-spoofing rules if another network plugin creates the pods' links.
        guard configuration.overlay != .foreign else { return }
        do { try NFTables().run(NodeTable.origins(configuration.localServices)) } catch {
            logger.warning("pods can send with any address: \(error)")
        }
    }

    /// Recreates the node's nftables tables after another program removed them. The large Service table is rewritten
    /// only if it is really missing.
    private func repair() throws {
        try loadNodeTables()
        if configuration.overlay != .foreign { try network.repair() }
        hostPorts.repair()
        policies?.repair()
        services.repair()
    }

    /// Starts the proxy's health servers. If another program proxies Services, their ports stay free for it.
    private func startProxyHealth() async -> [HTTPServer] {
        guard configuration.hasProxy else { return [] }
        let places = [
            (configuration.network.everyAddress, configuration.proxyHealthPort),
            ("127.0.0.1", configuration.proxyStatusPort)
        ]
        var servers: [HTTPServer] = []
        for (host, port) in places {
            if let server = await startProxyHealth(host, port) { servers.append(server) }
        }
        return servers
    }

    /// Serves `/healthz`, `/livez` and `/proxyMode` as kube-proxy does. If the port is in use, the worker logs that and
    /// continues.
    private func startProxyHealth(_ host: String, _ port: Int) async -> HTTPServer? {
        let (services, started, isOwn) = (services, wallMilliseconds(), port == configuration.proxyStatusPort)
        let service = HTTPClosureService { request, response in
            if isOwn, request.path == "/metrics" {
                return response.send(
                    status: 200, headers: [("content-type", MetricsRegistry.contentType)],
                    body: ByteBuffer(string: services.metrics.registry.render()))
            }
            if request.path == "/proxyMode" {
                return response.send(
                    status: 200, headers: [("content-type", "text/plain; charset=utf-8")],
                    body: ByteBuffer(string: "nftables"))
            }
            guard let (status, body) = services.health.answer(request.path, at: wallMilliseconds(), started: started)
            else {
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
            logger.error("proxy: cannot serve its health on \(host):\(port): \(error)")
            return nil
        }
    }
}
