// Plays an operator's requests into a log, for the tests of the verdicts.
import API
import ChaosCore
import TestCluster

struct Script {
    static let core: String = "/api/v1/namespaces/a/"
    static let pods: APICall = APICall(method: "GET", path: core + "pods") { $0 == "watch" ? "1" : nil }
    var log: WriteLog
    var now: Moment = 0
    var hearing: [Caller: Set<APICall>] = [:]
    private var revision: Int = 0

    init(ignoring: [String] = [], replicas: Int = 1) throws {
        log = WriteLog(try Exemptions(ignoring), replicas: replicas)
    }

    var conduct: Conduct { Conduct(log, hearing: hearing, now: now) }

    mutating func send(_ method: String, _ path: String, _ object: JSON = [:], status: Int = 200, from replica: Int = 0)
    {
        var (call, object) = (APICall(method: method, path: path.hasPrefix("/") ? path : Self.core + path), object)
        call.read { object }
        revision += 1
        if object.resourceVersion.isEmpty { object["metadata", "resourceVersion"] = .string("\(revision)") }
        let arrival = log.arrive(call, from: replica, at: now)
        log.record(arrival, status: status, object: object, at: now)
    }

    mutating func delete(_ name: String, uid: JSON, status: Int = 200) {
        send("DELETE", "secrets/\(name)", ["details": ["uid": uid]], status: status)
    }

    mutating func elect(_ replica: Int = 0) {
        let spec: JSON = ["holderIdentity": "one", "acquireTime": "2026-01-01T00:00:00Z", "leaseDurationSeconds": 15]
        send("PUT", "/apis/coordination.k8s.io/v1/namespaces/a/leases/b", ["spec": spec], from: replica)
    }

    mutating func watch() {
        let caller = log.arrive(Self.pods, at: now).caller
        log.replicas.watch(Self.pods, by: caller)
        hearing[caller] = [Self.pods]
    }

    func remedies(_ promise: Promise, calm: [Script] = [], disturbed: Moment = 0) -> [String] {
        (conduct.breaches(calm: calm.map(\.conduct), disturbed: disturbed)[promise] ?? []).compactMap(\.remedy)
    }
}
