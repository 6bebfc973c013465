// Waits until the cluster answers and its nodes are ready, as a user would see it: through the gateway with the
// administrator's kubeconfig.
import API
import APIClient
import Health
import NIOCore
import NIOPosix
import NetBalancer
import NetHTTP
import NetPKI
import Objects
import Polling
import Program

struct Readiness {
    private static let firstVerdictSeconds: Int = 3
    /// How long the other members get, once one master is ready.
    private static let laggardSecondsMax: Int = 30

    var layout: Layout
    var port: Int

    /// A client of the cluster through the gateway, as administrator.
    func client() throws -> RESTClient { try client(of: ["127.0.0.1:\(port)"], on: .singleton) }

    private func client(
        of servers: [String], on group: MultiThreadedEventLoopGroup, timeout: TimeAmount? = nil
    ) throws -> RESTClient {
        let identity = try AdministratorFiles(layout).identity()
        let tls = try ClientTLS(trustRootsPEM: try PrivateFile.read("\(layout.pki)/ca.crt"), identity: identity)
        var configuration = RESTClientConfiguration(servers: servers.map { "https://\($0)" }, tls: tls)
        if let timeout { configuration.timeout = timeout }
        return try RESTClient(configuration, group: group, logger: .command)
    }

    func waitForMasters(seconds: Int) async throws {
        let client = try client()
        try await wait(seconds, until: "the masters are ready", "the masters are not ready; see \(layout.logs)/m1.log")
        {
            let response = try await client.raw("GET", "/readyz")
            return response.status == 200
        }
        await client.shutdown()
    }

    /// Waits until each master that is a member is ready itself; the gateway answers as soon as one is. Returns why the
    /// others are not ready in time. The cluster works without them, so that is no error.
    func waitForEachMember(seconds: Int) async throws -> [String] {
        let members: [Host] = try await members(seconds: seconds)
        let group = try layout.switchGroup()
        var troubles: [String] = []
        for host in members {
            let client = try client(
                of: ["\(host.address.bracketed):\(layout.apiPort)"], on: group, timeout: .seconds(5))
            do {
                try await wait(
                    min(seconds, Self.laggardSecondsMax), until: "\(host.name) is ready",
                    "\(host.name) is not ready; see \(layout.log(host.name))"
                ) {
                    try await client.raw("GET", "/readyz").status == 200
                }
            } catch let failure as CommandFailure { troubles.append("\(failure)") }
            await client.shutdown()
        }
        return troubles
    }

    /// The masters that the store lists. One that was removed from it never gets ready.
    private func members(seconds: Int) async throws -> [Host] {
        let client = try client()
        var members: [JSON] = []
        try await wait(seconds, until: "the masters tell their members", "the masters do not tell their members") {
            let response = try await client.raw("GET", "/tern/status")
            members = try response.json[list: "members"]
            return response.status == 200
        }
        await client.shutdown()
        return layout.masters.filter { host in
            members.contains { $0[text: "name"] == host.name || Backend($0[text: "address"])?.host == host.address }
        }
    }

    /// Waits until every node has reported Ready since its host started, and has been heard since `waitStart`.
    /// Reports of an earlier process, which the API still has, do not count.
    func waitForNodes(_ hosts: [Host], since waitStart: WallTime, seconds: Int) async throws {
        let client = try client()
        let startTimes = hosts.map { HostProcess(layout: layout, host: $0).startedAt ?? waitStart }
        try await wait(
            seconds, until: "the nodes are ready",
            "not all nodes are ready; see kubectl describe nodes and \(layout.logs)/w1.log"
        ) {
            let nodes = try await client.list(.nodes, namespace: nil, ListOptions()).items
            for (host, startTime) in zip(hosts, startTimes) {
                guard let node = nodes.first(where: { $0.name == host.name }),
                    NodeReadiness.isReady(
                        node, reports: try await client.reportTimes(of: host.name), since: waitStart,
                        processStartedAt: startTime)
                else { return false }
            }
            return true
        }
        await client.shutdown()
    }

    /// Waits until a host whose program was restarted at `restartedAt` is ready. A worker must have reported since its
    /// process started, so that reports of the old one do not count. The caller is inside the switch's network.
    func waitForReturn(
        of host: Host, since restartedAt: WallTime, processStartedAt: WallTime, seconds: Int
    ) async throws {
        let hosts: [Host] = host.role == .master ? [host] : layout.masters
        let client = try client(of: hosts.map { "\($0.address.bracketed):\(layout.apiPort)" }, on: .singleton)
        try await wait(
            seconds, until: "\(host.name) is ready", "\(host.name) is not ready again; see \(layout.log(host.name))"
        ) {
            guard host.role == .worker else { return try await client.raw("GET", "/readyz").status == 200 }
            return NodeReadiness.isReady(
                try await client.get(.nodes, namespace: nil, name: host.name),
                reports: try await client.reportTimes(of: host.name), since: restartedAt,
                processStartedAt: processStartedAt)
        }
        await client.shutdown()
    }

    /// Accepts what a development cluster lacks on purpose. A list that exists is the user's, and stays as it is.
    func acceptDeliberateFindings(seconds: Int) async throws {
        var accepted = AcceptedFindings()
        accepted.accept(.noBackups)
        accepted.accept(.noVolumeBackups)
        if layout.masters.count == 1 { accepted.accept(.singleMaster) }
        let client = try client()
        // The leader may not have created the namespace yet.
        try await wait(seconds, until: "the default objects exist", "the accepted findings cannot be stored") {
            do throws(StatusError) {
                _ = try await client.create(.configMaps, namespace: AcceptedFindings.namespace, accepted.configMap)
            } catch { if !error.isAlreadyExists { throw error } }
            return true
        }
        await client.shutdown()
    }

    /// The verdict that `tern doctor` gives: the leader's, with one look at the cluster. The two get a moment to agree,
    /// because a part may still be starting. It is nil if the leader has no verdict by then.
    func firstVerdict() async throws -> Verdict? {
        let gateway: RESTClient = try client()
        let group: MultiThreadedEventLoopGroup = try layout.switchGroup()
        var masters: [(host: Host, client: RESTClient)] = []
        for host in layout.masters {
            let server: String = "\(host.address.bracketed):\(layout.apiPort)"
            masters.append((host: host, client: try client(of: [server], on: group, timeout: .seconds(2))))
        }
        let clients: [RESTClient] = [gateway] + masters.map { $0.client }
        defer { Task { for one in clients { await one.shutdown() } } }
        var verdict: Verdict?
        do {
            try await wait(Self.firstVerdictSeconds, until: "the health status is known", "no health status") {
                var asked: [MasterEvidence] = []
                for master in masters {
                    let report: MasterReport? = await Self.report(from: master.client)
                    asked.append(MasterEvidence(name: master.host.name, host: master.host.address, report: report))
                }
                let survey = MasterSurvey(asked)
                let nodes: [JSON] = try await gateway.list(.nodes, namespace: nil, ListOptions()).items
                let evidence = HealthEvidence(
                    survey, nodes: NodesEvidence(nodes), remedies: Remedies(isDevelopment: true))
                let seen = Verdict(told: survey.verdict, seeing: evidence, now: Timestamp.nowSeconds())
                verdict = seen.isMissing ? nil : seen
                return !seen.isMissing && seen.level == survey.verdict?.level
            }
        } catch is CommandFailure {
            // The last look counts, as it would for `tern doctor`.
            return verdict
        }
        return verdict
    }

    /// Nil if the master does not answer, which the verdict then says.
    private static func report(from master: RESTClient) async -> MasterReport? {
        do {
            let response = try await master.raw("GET", "\(MasterReport.path)?\(MasterReport.verdictParameter)=1")
            return MasterReport(status: try response.json)
        } catch { return nil }
    }

    /// Asks `isDone` for up to `seconds`. Then it throws `timeoutMessage` with the last error.
    private func wait(
        _ seconds: Int, until condition: String, _ timeoutMessage: String, _ isDone: () async throws -> Bool
    ) async throws {
        var lastError = ""
        let isInTime = try await Wait(seconds: seconds, every: .milliseconds(25)).showing(condition).until {
            do { return try await isDone() } catch { lastError = ": \(error)" }
            return false
        }
        guard isInTime else { throw CommandFailure(timeoutMessage + lastError) }
    }
}

/// The administrator's certificate and key, kept beside the cluster's authorities.
struct AdministratorFiles {
    private let folder: String

    init(_ layout: Layout) { folder = layout.pki }

    var certificate: String { "\(folder)/admin.crt" }
    var key: String { "\(folder)/admin.key" }

    func identity() throws -> TLSIdentity {
        try TLSIdentity(certificatePEM: try PrivateFile.read(certificate), keyPEM: try PrivateFile.read(key))
    }
}
