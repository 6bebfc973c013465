// Changes a right or a rule through one master, and at once sends a request that depends on it through each other one.
// The clients do not use the balancer, so they also reach a master that lags, is cut off or has just returned.
import API
import APIClient
import ChaosCore
import Drill
import NIOCore
import NetHTTP
import Synchronization

final class Rules: Workload {
    static let name: String = "rules"
    private static let pauseMilliseconds: Int = 100
    private let site: WorkSite
    private let masters: [(name: String, client: RESTClient)]
    private let checker: Mutex<RuleChecker> = Mutex(RuleChecker())

    init(_ site: WorkSite) throws {
        self.site = site
        masters = try site.cluster.masterClients()
    }

    func prepare() async throws {
        let client = try site.cluster.client()
        for object in ChangingRule.allCases.flatMap({ $0.objects(masters: site.cluster.masters) }) {
            try await client.createIfMissing(object.resource, namespace: object.namespace, object.manifest)
        }
        await client.shutdown()
    }

    func run() async {
        await withTaskGroup(of: Void.self) { tasks in
            for rule in ChangingRule.allCases { tasks.addTask { await self.alternate(rule) } }
        }
    }

    private func alternate(_ rule: ChangingRule) async {
        var verdict = RuleChecker.Verdict.allowed
        var round = 0
        while await pause(Self.pauseMilliseconds) {
            round += 1
            let writer = masters[round % masters.count]
            guard await set(rule, to: verdict, writer.client) else { continue }
            let change = RuleChecker.Change(rule, to: verdict, through: writer.name)
            await withTaskGroup(of: Void.self) { tasks in
                for master in masters where master.name != writer.name {
                    tasks.addTask { await self.act(after: change, through: master.name, master.client) }
                }
            }
            verdict = verdict == .allowed ? .forbidden : .allowed
        }
    }

    /// Whether the change was acknowledged. Each update names the version that it read and makes a new one, so an
    /// earlier update whose answer was lost cannot take effect after it.
    private func set(_ rule: ChangingRule, to verdict: RuleChecker.Verdict, _ client: RESTClient) async -> Bool {
        let (began, subject) = (site.journal.now, rule.subject)
        do throws(StatusError) {
            var object = try await client.get(subject.resource, namespace: subject.namespace, name: subject.name)
            let version = object.resourceVersion
            object["metadata", "annotations", "replaces"] = .string(version)
            rule.edit(&object, allows: verdict == .allowed)
            _ = try await client.update(subject.resource, namespace: subject.namespace, name: subject.name, object)
            site.journal.note(.acknowledged, since: began)
            return true
        } catch {
            // The journal shows the failures that the balancer's clients see. This client also calls dead masters.
            return false
        }
    }

    private func act(after change: RuleChecker.Change, through master: String, _ client: RESTClient) async {
        let request = change.rule.request(through: master, at: site.journal.now)
        let body = ByteBuffer(bytes: request.body?.serialized() ?? [])
        let code: Int
        do throws(StatusError) {
            code = try await client.raw(request.method, request.target, headers: request.headers, body: body).status
        } catch {
            code = error.code
        }
        let now = site.journal.now
        checker.withLock { $0.answer(code, from: master, after: change, at: now) }
    }

    func check() async throws -> [Check] {
        let now = site.journal.now
        return checker.withLock { checker in
            checker.end(at: now)
            let summary = "\(checker.judged) requests after a change, \(checker.unknown) more without a result"
            return [Check(name: Self.name, summary: summary, findings: checker.findings)]
        }
    }
}
