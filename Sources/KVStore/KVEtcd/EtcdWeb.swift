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
    private func answer(method: String, target: String, _ completion: @escaping @Sendable (PlainAnswer) -> Void) {
        guard ["GET", "HEAD"].contains(method) else {
            return completion(PlainAnswer(status: 405, body: "Method Not Allowed\n"))
        }
        guard let target = RequestTarget(target) else {
            return completion(PlainAnswer(status: 400, body: "Bad Request\n"))
        }
        switch target.path {
        case "/health": health(target, completion)
        case "/version":
            let fields = ["etcdserver", "etcdcluster", "storage"].map { "\"\($0)\":\"\(version)\"" }
            completion(json("{\(fields.joined(separator: ","))}"))
        case "/metrics":
            metrics.renderInBackground(then: {
                completion(PlainAnswer(status: 200, contentType: MetricsRegistry.contentType, body: $0))
            })
        default:
            guard let probe = EtcdProbe(target) else {
                return completion(PlainAnswer(status: 404, body: "404 page not found\n"))
            }
            self.probe(probe, completion)
        }
    }

    private func json(_ body: String, status: Int = 200) -> PlainAnswer {
        PlainAnswer(status: status, contentType: "application/json", body: body)
    }

    /// A member is healthy when it can read and write; `serializable=true` checks this member alone.
    private func health(_ target: RequestTarget, _ completion: @escaping @Sendable (PlainAnswer) -> Void) {
        let isLocal = target.query.first { $0.name == "serializable" }?.value == "true"
        // Takes the reason of the failure; nil means healthy.
        let respond: @Sendable (String?) -> Void = { reason in
            (reason == nil ? successes : failures).add()
            guard let reason else { return completion(json(#"{"health":"true","reason":""}"#)) }
            completion(json(#"{"health":"false","reason":"\#(reason)"}"#, status: 503))
        }
        let status = replica.status
        let excluded = EtcdProbe.excluded(target)
        if let alarm = EtcdAlarm.affectingThisMember(status, isLocal: isLocal).first(where: {
            !excluded.contains($0.name)
        }) {
            return respond("ALARM \(alarm.name)")
        }
        if !isLocal, status.leader == nil { return respond("RAFT NO LEADER") }
        checkRead(isLocal: isLocal) { reason in respond(reason.map { "RANGE ERROR:\($0)" }) }
    }

    /// Runs the checks of `/livez` or `/readyz`: a local read, and a linearizable read only if the probe asks for it.
    private func probe(_ probe: EtcdProbe, _ completion: @escaping @Sendable (PlainAnswer) -> Void) {
        checkRead(isLocal: true) { localFailure in
            let respond: @Sendable (String?) -> Void = { linearizableFailure in
                let status = replica.status
                let response = probe.response { check in
                    switch check {
                    case .dataCorruption: status.isQuarantined ? "alarm activated: CORRUPT" : nil
                    case .serializableRead: localFailure
                    case .linearizableRead: linearizableFailure
                    case .nonLearner: status.role == .learner ? "the member is a learner" : nil
                    }
                }
                (response.status == 200 ? successes : failures).add()
                completion(PlainAnswer(status: response.status, body: response.body))
            }
            guard probe.checks.contains(.linearizableRead) else { return respond(nil) }
            checkRead(isLocal: false, respond)
        }
    }

    /// Checks whether a read would succeed, and calls `completion` with nil or the reason why not. A witness serves no
    /// reads, so it reports whether it has a leader.
    private func checkRead(isLocal: Bool, _ completion: @escaping @Sendable (String?) -> Void) {
        // The local check only tests that the replica's thread responds.
        guard !isLocal else { return replica.ping { error in completion(error.map { EtcdStatus.status($0).message }) } }
        let status = replica.status
        guard !status.isWitness else { return completion(status.leader == nil ? EtcdStatus.noLeader.message : nil) }
        // Until its cluster starts, a member keeps reads waiting without a time limit.
        guard status.term != .zero else { return completion(EtcdStatus.noLeader.message) }
        replica.barrier { result in
            switch result {
            case .success: completion(nil)
            case .failure(let error): completion(EtcdStatus.status(error).message)
            }
        }
    }
}
