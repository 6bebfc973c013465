// Probes from outside use the API and an application, while every master is asked for its verdict. `HealthLaw` compares
// the two. All of them stand on the switch and pass the gateway by, because that is no part of the cluster.
import API
import APIClient
import ChaosCore
import Drill
import NIOCore
import NetHTTP
import Synchronization

final class Verdicts: Workload {
    static let name: String = "health"
    /// A fault of this length lets a probe fail for longer than the verdict may stay `ok`.
    static let longFaultMilliseconds: Int = HealthLaw.noticeMilliseconds + 10_000
    private static let object: String = "outside"
    private static let intervalMilliseconds: Int = 500
    /// One fault in so many is followed by a calm that outlasts the time for recovery.
    private static let faultsPerCalm: Int = 8
    private static let calmMilliseconds: Int = 10_000

    private struct State {
        var law: HealthLaw
        var applications: [(node: String, client: RESTClient)] = []
        /// When the last round began, and whether all masters said `ok` in it.
        var lastRound: (asked: Moment, isOK: Bool) = (-1, false)
    }

    private let site: WorkSite
    private let masters: [(name: String, client: RESTClient)]
    private let state: Mutex<State>
    private var journal: Journal { site.journal }

    init(_ site: WorkSite) throws {
        self.site = site
        masters = try site.cluster.masterClients()
        state = Mutex(State(law: HealthLaw(masters: site.cluster.masters)))
    }

    func prepare() async throws {
        let client: RESTClient = try site.cluster.client()
        let metadata: JSON = ["name": .string(Self.object)]
        let spec: JSON = ["type": "NodePort", "selector": ["app": "web"], "ports": [["port": 80, "targetPort": 8080]]]
        try await Deployments.prepareWeb(client)
        try await client.createIfMissing(
            .configMaps, namespace: WorkSite.namespace, ["apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata])
        try await client.createIfMissing(
            .services, namespace: WorkSite.namespace,
            ["apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec])
        let service: JSON = try await client.get(.services, namespace: WorkSite.namespace, name: Self.object)
        guard let port = service["spec", "ports"]?[0]?["nodePort"]?.int else {
            throw ChaosError("the Service \(Self.object) has no node port")
        }
        let applications: [(node: String, client: RESTClient)] = try site.cluster.workerClients(port: Int(port))
        state.withLock { $0.applications = applications }
        // The run may have restarted the masters, and the pods may be new. What is still wrong then, the law reports.
        let deadline: Moment = journal.now + 3 * HealthLaw.recoveryMilliseconds
        while journal.now < deadline {
            var isWell: Bool = allSayOK(await answers())
            for application in applications where isWell { isWell = await Self.isServed(application.client) }
            if isWell { return }
            try await Task.sleep(for: .milliseconds(Self.intervalMilliseconds))
        }
    }

    func run() async {
        await withDiscardingTaskGroup { tasks in
            tasks.addTask { await self.repeatProbe(.api) { await self.write() } }
            for (node, client) in state.withLock({ $0.applications }) {
                tasks.addTask { await self.repeatProbe(.application(node: node)) { await Self.isServed(client) } }
            }
            if site.cluster.publicClient != nil {
                let network = PublicNetwork(cluster: site.cluster)
                tasks.addTask { await self.repeatProbe(.loadBalancer) { await network.isServed() } }
            }
            tasks.addTask { while await pause(Self.intervalMilliseconds) { await self.askMasters() } }
        }
    }

    /// Holds the next fault back until the verdict is `ok`, or until the law has seen that it is late.
    func settle() async {
        guard let ended = journal.strikes.last?.ended else { return }
        let (whole, due): (Moment, Moment) = (journal.now, ended + HealthLaw.recoveryMilliseconds)
        let earliest: Moment = journal.strikes.count % Self.faultsPerCalm == 1 ? due + Self.calmMilliseconds : whole
        while await pause(100) {
            let last: (asked: Moment, isOK: Bool) = state.withLock { $0.lastRound }
            if last.asked >= (last.isOK ? earliest : due + Self.calmMilliseconds) { return }
        }
    }

    func check() async throws -> [Check] {
        let now: Moment = journal.now
        return state.withLock { state in
            state.law.end(probes: [.api] + state.applications.map { .application(node: $0.node) }, at: now)
            let summary: String = "\(state.law.rounds) rounds of health checks, \(state.law.longOutages) long outages"
            return [Check(name: Self.name, summary: summary, findings: state.law.findings)]
        }
    }

    private func repeatProbe(_ probe: HealthLaw.Probe, _ attempt: () async -> Bool) async {
        while await pause(Self.intervalMilliseconds) {
            let began: Moment = journal.now
            let isSuccess: Bool = await attempt()
            if Task.isCancelled { return }
            let strikes: [Strike] = journal.strikes
            state.withLock { $0.law.attempt(probe, succeeded: isSuccess, began: began, strikes) }
        }
    }

    /// Whether any master takes a write.
    private func write() async -> Bool {
        await withTaskGroup(of: Bool.self) { writes in
            for (master, client) in masters {
                let patch: JSON = ["data": JSON([master: "\(journal.now)"])]
                writes.addTask {
                    let stored: JSON? = try? await client.patch(
                        .configMaps, namespace: WorkSite.namespace, name: Self.object, subresource: nil, type: .merge,
                        patch)
                    return stored != nil
                }
            }
            return await writes.reduce(false) { $0 || $1 }
        }
    }

    private static func isServed(_ client: RESTClient) async -> Bool {
        do { return try await client.raw("GET", "/").status == 200 } catch { return false }
    }

    private func askMasters() async {
        let asked: Moment = journal.now
        let answers: [String: HealthLaw.Answer] = await answers()
        if Task.isCancelled { return }
        let (now, strikes, isOK): (Moment, [Strike], Bool) = (journal.now, journal.strikes, allSayOK(answers))
        state.withLock { state in
            state.law.round(answers, asked: asked, now: now, strikes)
            state.lastRound = (asked, isOK)
        }
    }

    private func allSayOK(_ answers: [String: HealthLaw.Answer]) -> Bool {
        masters.allSatisfy { answers[$0.name]?.isOK == true }
    }

    private func answers() async -> [String: HealthLaw.Answer] {
        await withTaskGroup(of: (String, HealthLaw.Answer?).self) { requests in
            for (master, client) in masters { requests.addTask { (master, await Self.answer(client)) } }
            return await requests.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
    }

    /// nil if the master gives no verdict. An uptime monitor sees only the status, so that decides.
    private static func answer(_ client: RESTClient) async -> HealthLaw.Answer? {
        do {
            let response: HTTPClientResponse = try await client.raw("GET", "/tern/health?format=json")
            let body: JSON = try response.json
            guard body["verdict"]?.string != nil else { return nil }
            let findings: [String] = (body["findings"]?.elements ?? []).filter { $0["accepted"] != true }.map { found in
                ["name", "subject", "evidence"].compactMap { found[$0]?.string }.joined(separator: " ")
            }
            return HealthLaw.Answer(isOK: response.status == 200, findings: findings)
        } catch { return nil }
    }
}
