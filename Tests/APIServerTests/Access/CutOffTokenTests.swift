// A master that is cut off from the others: it answers some requests from memory and must refuse others.
import API
import APIServer
import KVCore
import KVReplica
import NetHTTP
import Objects
import Raft
import Testing

/// The store of a master that reaches no other one: it can read its state, but confirm nothing by ReadIndex.
struct CutOffStore: ReplicatedStore {
    let replica: Replica
    var isQuarantined = false
    var interruption: Interruption? = Interruption(.noLeader, since: .now, patience: .zero)
    /// Runs before each refusal.
    var beforeRefusal: @Sendable () -> Void = {}
    var lapses: UInt64 { 0 }
    var revisionBeforeStall: Revision? { nil }
    var isBehind: Bool { false }
    var refusesGrowth: Bool { false }

    func propose(_ txn: Txn, fence: Term?, _ done: @escaping @Sendable (Result<TxnResult, ProposeError>) -> Void) {
        beforeRefusal()
        done(.failure(.noLeader))
    }
    func barrier(_ done: @escaping @Sendable (Result<Void, ProposeError>) -> Void) {
        beforeRefusal()
        done(.failure(.noLeader))
    }
    func view() -> KVView { replica.view() }
    func view(
        at revision: Revision, _ range: KeyRange, _ done: @escaping @Sendable (Result<KVView, HistoryError>) -> Void
    ) { replica.view(at: revision, range, done) }
    func watch(
        _ range: KeyRange, after: Revision?, _ deliver: @escaping @Sendable (WatchDelivery) -> Void
    ) -> WatchID { replica.watch(range, after: after, deliver) }
    func cancel(_ watch: WatchID) { replica.cancel(watch) }
    func grantLease(ttlSeconds: Int64) async throws(ProposeError) -> LeaseID { throw .noLeader }
}

@Suite struct CutOffTokenTests {
    private func server(_ store: CutOffStore, _ whole: TestServer) -> APIServer {
        APIServer(
            APIServerConfiguration(name: "m2"), store: store, schema: SchemaTable(), policy: whole.policy,
            metrics: MetricsRegistry(), group: whole.group, logger: whole.logger)
    }

    @Test func `a master that is cut off shows what it has, and nothing of a state that is wrong or missing`()
        async throws
    {
        let whole = try await TestServer()
        let alone = server(CutOffStore(replica: whole.replica), whole).client()
        let quarantined = server(CutOffStore(replica: whole.replica, isQuarantined: true), whole).client()
        let known = whole.replica.view().revision
        for version in ["0", "1", "\(known)"] {
            let options = ListOptions(resourceVersion: version)
            #expect(try await alone.list(.namespaces, namespace: nil, options).items.count == 2, "\(version)")
            let refusal = await #expect(throws: StatusError.self) {
                _ = try await quarantined.list(.namespaces, namespace: nil, options)
            }
            #expect(refusal?.code == 503, "\(version)")
        }
        await whole.stop()
    }

    @Test func `a master that is cut off issues no tokens, whatever it remembers of the account`() async throws {
        let whole = try await TestServer()
        let alone = server(CutOffStore(replica: whole.replica), whole)
        let account: JSON = ["apiVersion": "v1", "kind": "ServiceAccount", "metadata": ["name": "robot"]]
        _ = try await whole.client.create(.serviceAccounts, namespace: "default", account)
        let request: JSON = ["apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": [:]]
        func ask(_ server: APIServer) async throws -> JSON {
            try await server.client().create(
                .serviceAccounts, namespace: "default", name: "robot", subresource: "token", request)
        }
        #expect(try await ask(whole.server)["status", "token"] != nil)
        let refusal = await #expect(throws: StatusError.self) { _ = try await ask(alone) }
        #expect(refusal?.code == 503)
        await whole.stop()
    }
}
