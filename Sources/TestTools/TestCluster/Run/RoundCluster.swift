// The new cluster of one round: masters, a balancer over them, simulated nodes, and the listeners of the user's programs.
import API
import APIClient
import Logging
import NIOCore
import NIOPosix
import NetBalancer
import NetHTTP
import NetPKI
import NodeSetup
import System

struct RoundCluster: Sendable {
    /// Masters are processes, and workers simulated.
    private struct Hosts: ClusterHosts {
        let masters: any ClusterHosts
        let nodes: SimulatedNodes

        var servers: [Backend] { masters.servers }

        func perform(_ action: HostAction, on host: String) async throws {
            guard nodes.names.contains(host) else { return try await masters.perform(action, on: host) }
            nodes.setSilent(host, [.kill, .freeze, .unplug].contains(action))
        }
    }

    let site: TestSite
    let directory: TestDirectory
    let traffic: Traffic
    /// An administrator who meets no fault of the API.
    let client: RESTClient
    let nodes: SimulatedNodes
    let striker: Striker
    let shelter: Shelter
    /// The operator's processes; none without an operator.
    let replicas: [UserProcess]
    private let cluster: any TestMasters
    private let masters: [String]
    private let hosts: HostFaults
    private let balancer: Balancer
    private let probes: HTTPClient
    private let upstream: Upstream
    /// Each replica has one of `tested`.
    private let servers: (tested: [HTTPServer], sheltered: HTTPServer, control: HTTPServer)

    init(_ site: TestSite, _ planned: PlannedFault?, masters count: Int) async throws {
        let (settings, plan, tls) = (site.settings, site.settings.plan, site.credentials.client)
        let targets = FaultTargets(
            masters: count, workers: plan.targets.workers.count, hasOperator: plan.targets.hasOperator)
        let directory = try site.directory.sibling()
        (cluster, masters) = (try site.masters.sibling(masters: count, in: directory), targets.masters)
        let log = WriteLog(settings.exemptions, replicas: settings.replicas, nodes: Set(targets.workers))
        let traffic = Traffic(site.clock, seed: plan.seed, log: log)
        probes = HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: Self.group, logger: .silent)
        var patient = BalancerConfiguration()
        // On a busy machine, the usual limits would break connections in a round without faults.
        (patient.probeTimeout, patient.connectTimeout) = (.seconds(2), .seconds(2))
        balancer = Balancer(
            backends: cluster.servers, configuration: patient, listenGroup: Self.group,
            probe: MasterProbe(probes).check(_:within:), logger: .silent)
        let port = try await balancer.listen(host: "127.0.0.1", port: 0)
        client = try RESTClient(server: Backend(host: "127.0.0.1", port: port), tls)
        upstream = try Upstream(port: port, authority: site.masters.authority)
        nodes = SimulatedNodes(plan.targets.workers, client: client) { traffic.note($0) }
        hosts = try HostFaults(Hosts(masters: cluster, nodes: nodes), targets, tls: tls)
        replicas = (0..<(settings.operatorScript == nil ? 0 : settings.replicas)).map { replica in
            var process = UserProcess(
                settings.replicas == 1 ? "operator" : "operator-\(replica + 1)", in: directory,
                kubeconfig: Self.testedKubeconfig(replica, in: directory), environment: settings.environment)
            process.environment["TERN_TEST_REPLICA"] = "\(replica + 1)"
            return process
        }
        let (rival, shelter) = (Rival(client: client), Shelter(upstream))
        let striker = Striker(planned, traffic, hosts, rival, shelter, replicas: replicas, seed: plan.seed)
        let proxies = (0..<settings.replicas).map { [upstream] replica in
            FaultProxy(upstream: upstream, traffic: traffic, rival: rival, replica: replica) {
                await striker.reach($0, of: replica)
            }
        }
        let control = FaultRequest(striker: striker, targets: targets)
        servers = (proxies.map { Self.server($0, site) }, Self.server(shelter, site), Self.server(control, site))
        (self.site, self.directory, self.traffic, self.striker, self.shelter) = (
            site, directory, traffic, striker, shelter
        )
    }

    private static var group: MultiThreadedEventLoopGroup { .singleton }

    private static func testedKubeconfig(_ replica: Int, in directory: TestDirectory) -> String {
        "\(directory.path)/.tern/tested-kubeconfig-\(replica + 1)"
    }

    var shelteredKubeconfig: String { "\(directory.path)/.tern/kubeconfig" }
    var conduct: Conduct {
        let now = site.clock.now
        return traffic.with { Conduct($0.log, hearing: $0.hearing(at: now), now: now) }
    }

    func process(_ name: String, isTested: Bool = false) -> UserProcess {
        let kubeconfig = isTested ? Self.testedKubeconfig(0, in: directory) : shelteredKubeconfig
        return UserProcess(name, in: directory, kubeconfig: kubeconfig, environment: site.settings.environment)
    }

    private static func server(_ service: any HTTPService, _ site: TestSite) -> HTTPServer {
        var configuration = HTTPServerConfiguration(host: "127.0.0.1", port: 0, tls: site.credentials.server)
        // The masters refuse a large object, with their own words.
        configuration.requestBytesMax *= 2
        return HTTPServer(configuration: configuration, service: service, group: group, logger: .silent)
    }

    func start() async throws {
        for name in masters { try await cluster.perform(.start, on: name) }
        func listen(_ server: HTTPServer, for user: IssuedCertificate, at path: String) async throws {
            try Files.write(cluster.kubeconfig(user, port: try await server.start()), to: path, mode: 0o600)
        }
        try await listen(servers.sheltered, for: site.credentials.administrator, at: shelteredKubeconfig)
        for (replica, server) in servers.tested.enumerated() {
            try await listen(server, for: site.credentials.tested, at: Self.testedKubeconfig(replica, in: directory))
        }
        try Files.write("\(try await servers.control.start())", to: directory.controlPortFile)
        try await hosts.waitUntilReady(masters)
        _ = try await insist("the controllers do not start") {
            _ = try await client.get(.serviceAccounts, namespace: "default", name: "default")
            // The leader makes this default object after the others, which must not appear in the middle of a round.
            return try await client.get(
                .configMaps, namespace: "kube-system", name: "extension-apiserver-authentication")
        }
        try await nodes.register()
    }

    /// Throws if Tern has failed: a fault did not heal, or a master ended by itself and its supervisor hid that.
    func check() throws {
        try striker.check()
        for name in masters {
            let lines = try Files.text(cluster.log(of: name)).split(separator: "\n")
            let end = "the master ended with "
            if let line = lines.first(where: { $0.hasPrefix(end) && !$0.hasPrefix(end + "0;") }) {
                throw TestObstacle("\(name): \(line)")
            }
        }
    }

    /// Throws if a master is down while no fault acts, as after the death of its supervisor.
    func requireMasters() async throws {
        if !striker.isBlocking { try await hosts.waitUntilReady(masters) }
    }

    var lastLogLines: [String] {
        masters.flatMap { name in UserProcess.tail(of: cluster.log(of: name)).suffix(20).map { "\(name): \($0)" } }
    }

    func remove() async throws {
        await striker.stop()
        let removal = await onThread { [directory] in Result { try directory.remove() } }
        for server in servers.tested + [servers.sheltered, servers.control] { await server.stop(grace: .zero) }
        await balancer.stop()
        for http in [probes, upstream.http] { await http.shutdown() }
        await client.shutdown()
        await hosts.shutdown()
        try removal.get()
    }
}
