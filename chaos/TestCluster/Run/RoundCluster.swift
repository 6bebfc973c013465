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
    let traffic: Traffic
    /// An administrator who meets no fault of the API.
    let client: RESTClient
    let nodes: SimulatedNodes
    let striker: Striker
    let shelter: Shelter
    let program: UserProcess
    private let hosts: HostFaults
    private let balancer: Balancer
    private let probes: HTTPClient
    private let upstream: Upstream
    private let servers: (tested: HTTPServer, sheltered: HTTPServer, control: HTTPServer)

    init(_ site: TestSite, _ planned: PlannedFault?) async throws {
        let (plan, tls) = (site.settings.plan, site.credentials.client)
        let traffic = Traffic(site.clock, seed: plan.seed, exemptions: site.settings.exemptions)
        probes = HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: Self.group, logger: .silent)
        var patient = BalancerConfiguration()
        // On a busy machine, the usual limits would break connections in a round without faults.
        (patient.probeTimeout, patient.connectTimeout) = (.seconds(2), .seconds(2))
        balancer = Balancer(
            backends: site.masters.servers, configuration: patient, listenGroup: Self.group,
            probe: MasterProbe(probes).check(_:within:), logger: .silent)
        let port = try await balancer.listen(host: "127.0.0.1", port: 0)
        client = try RESTClient(server: Backend(host: "127.0.0.1", port: port), tls)
        upstream = try Upstream(port: port, authority: site.masters.authority)
        nodes = SimulatedNodes(plan.targets.workers, client: client) { traffic.note($0) }
        hosts = try HostFaults(Hosts(masters: site.masters, nodes: nodes), plan.targets, tls: tls)
        program = site.process(.operator)
        let (rival, shelter) = (Rival(client: client), Shelter(upstream))
        let striker = Striker(planned, traffic, hosts, rival, shelter, operator: program, seed: plan.seed)
        let proxy = FaultProxy(upstream: upstream, traffic: traffic, rival: rival) { await striker.reach($0) }
        let control = FaultRequest(striker: striker, targets: plan.targets)
        servers = (Self.server(proxy, site), Self.server(shelter, site), Self.server(control, site))
        (self.site, self.traffic, self.striker, self.shelter) = (site, traffic, striker, shelter)
    }

    private static var group: MultiThreadedEventLoopGroup { .singleton }
    private var masters: [String] { site.settings.plan.targets.masters }

    private static func server(_ service: any HTTPService, _ site: TestSite) -> HTTPServer {
        var configuration = HTTPServerConfiguration(host: "127.0.0.1", port: 0, tls: site.credentials.server)
        // The masters refuse a large object, with their own words.
        configuration.requestBytesMax *= 2
        return HTTPServer(configuration: configuration, service: service, group: group, logger: .silent)
    }

    func start() async throws {
        try site.masters.erase()
        for name in masters { try await site.masters.perform(.start, on: name) }
        let user = site.credentials.administrator
        for (server, path) in [(servers.tested, site.testedKubeconfig), (servers.sheltered, site.shelteredKubeconfig)] {
            try Files.write(site.masters.kubeconfig(user, port: try await server.start()), to: path, mode: 0o600)
        }
        try Files.write("\(try await servers.control.start())", to: site.directory.controlPortFile)
        try await hosts.waitUntilReady(masters)
        _ = try await insist("the controllers do not start") {
            try await client.get(.serviceAccounts, namespace: "default", name: "default")
        }
        try await nodes.register()
    }

    /// Throws if Tern has failed: a fault did not heal, or a master ended by itself and its supervisor hid that.
    func check() throws {
        try striker.check()
        for name in masters {
            let lines = try Files.text(site.masters.log(of: name)).split(separator: "\n")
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
        masters.flatMap { name in UserProcess.tail(of: site.masters.log(of: name)).map { "\(name): \($0)" } }
    }

    func stop() async {
        await striker.stop()
        site.directory.endProcesses()
        for server in [servers.tested, servers.sheltered, servers.control] { await server.stop(grace: .zero) }
        await balancer.stop()
        for http in [probes, upstream.http] { await http.shutdown() }
        await client.shutdown()
        await hosts.shutdown()
    }
}
