// etcd's plain HTTP endpoints for probes and monitoring, served on the client port and on the metrics listeners. They
// only read. A liveness probe must not depend on other members, or a lost majority would make the kubelet restart the
// surviving members.
import KVReplica
import NetGRPC
import NetHTTP
import Raft

struct EtcdWeb: Sendable {
    private let replica: Replica
    private let version: String
    private let metrics: MetricsRegistry
    private let successes: MetricFamily
    private let failures: MetricFamily

    init(_ replica: Replica, version: String, metrics: MetricsRegistry) {
        self.replica = replica
        self.version = version
        self.metrics = metrics
        successes = metrics.counter("etcd_server_health_success", help: "Health checks that passed.")
        failures = metrics.counter("etcd_server_health_failures", help: "Health checks that failed.")
        for family in [successes, failures] { family.set(0) }
    }

    func answer(_ request: PlainRequest) { answer(method: request.method, target: request.target, request.answer) }

    /// Answers a plain HTTP request. `target` is its path and query as received.
    private func answer(method: String, target: String, _ done: @escaping @Sendable (PlainAnswer) -> Void) {
        guard ["GET", "HEAD"].contains(method) else {
            return done(PlainAnswer(status: 405, body: "Method Not Allowed\n"))
        }
        guard let target = RequestTarget(target) else { return done(PlainAnswer(status: 400, body: "Bad Request\n")) }
        switch target.path {
        case "/health": health(target, done)
        case "/version":
            let members = ["etcdserver", "etcdcluster", "storage"].map { "\"\($0)\":\"\(version)\"" }
            done(json("{\(members.joined(separator: ","))}"))
        case "/metrics":
            metrics.renderInBackground(then: {
                done(PlainAnswer(status: 200, contentType: MetricsRegistry.contentType, body: $0))
            })
        default:
            guard let probe = EtcdProbe(target) else {
                return done(PlainAnswer(status: 404, body: "404 page not found\n"))
            }
            self.probe(probe, done)
        }
    }

    private func json(_ body: String, status: Int = 200) -> PlainAnswer {
        PlainAnswer(status: status, contentType: "application/json", body: body)
    }

    /// A member is healthy when it can read and write; `serializable=true` checks this member alone.
    private func health(_ target: RequestTarget, _ done: @escaping @Sendable (PlainAnswer) -> Void) {
        let isLocal = target.query.first { $0.name == "serializable" }?.value == "true"
        let tell: @Sendable (String?) -> Void = { reason in
            (reason == nil ? successes : failures).add()
            done(
                reason.map { json(#"{"health":"false","reason":"\#($0)"}"#, status: 503) }
                    ?? json(#"{"health":"true","reason":""}"#))
        }
        let status = replica.status
        let excluded = EtcdProbe.excluded(target)
        if let alarm = EtcdAlarm.own(status, isLocal: isLocal).first(where: { !excluded.contains($0.name) }) {
            return tell("ALARM \(alarm.name)")
        }
        if !isLocal, status.leader == nil { return tell("RAFT NO LEADER") }
        read(isLocal: isLocal) { reason in tell(reason.map { "RANGE ERROR:\($0)" }) }
    }

    private func probe(_ probe: EtcdProbe, _ done: @escaping @Sendable (PlainAnswer) -> Void) {
        read(isLocal: true) { local in
            let tell: @Sendable (String?) -> Void = { common in
                let status = replica.status
                let answer = probe.answer { check in
                    switch check {
                    case .dataCorruption: status.isQuarantined ? "alarm activated: CORRUPT" : nil
                    case .serializableRead: local
                    case .linearizableRead: common
                    case .nonLearner: status.role == .learner ? "the member is a learner" : nil
                    }
                }
                (answer.status == 200 ? successes : failures).add()
                done(PlainAnswer(status: answer.status, body: answer.body))
            }
            guard probe.checks.contains(.linearizableRead) else { return tell(nil) }
            read(isLocal: false, tell)
        }
    }

    /// Checks whether a read would succeed, and calls `done` with nil or the reason why not. A witness serves no reads,
    /// so it reports whether it has a leader.
    private func read(isLocal: Bool, _ done: @escaping @Sendable (String?) -> Void) {
        guard !isLocal else { return replica.ping { error in done(error.map { EtcdStatus.status($0).message }) } }
        let status = replica.status
        guard !status.isWitness else { return done(status.leader == nil ? EtcdStatus.noLeader.message : nil) }
        // Until its cluster starts, a member keeps reads waiting without a time limit.
        guard status.term != .zero else { return done(EtcdStatus.noLeader.message) }
        replica.barrier { result in
            switch result {
            case .success: done(nil)
            case .failure(let error): done(EtcdStatus.status(error).message)
            }
        }
    }
}
