// How the clients of a master that is cut off from the others leave it: balancers see it in its health, watches end,
// and what it refused is repeated elsewhere.
import API
import APIServer
import KVCore
import KVReplica
import NIOCore
import NetHTTP
import NetPKI
import Synchronization
import Testing

/// The API of a master without a leader, on a port of its own.
private final class CutOffMaster: Sendable {
    private let whole: TestServer
    private let api: APIServer
    private let http: HTTPServer
    private let url: String

    /// `dismissesFirst`: its clients are asked to leave before each refusal.
    init(_ whole: TestServer, leaderless: Duration = .zero, dismissesFirst: Bool = false) async throws {
        let dismiss = Mutexed<@Sendable () -> Void> {}
        let store = CutOffStore(
            replica: whole.replica, interruption: Interruption(.noLeader, since: .now - leaderless, patience: .zero),
            beforeRefusal: { if dismissesFirst { dismiss.value() } })
        let api = APIServer(
            APIServerConfiguration(name: "m2"), store: store, schema: SchemaTable(), policy: whole.policy,
            metrics: MetricsRegistry(), group: whole.group, logger: whole.logger)
        api.start()
        let serving = try whole.authority.issue(CertificateSpec(commonName: "api", ipAddresses: ["127.0.0.1"]))
        let tls = try ServerTLS(
            certificatePEM: serving.certificatePEM, keyPEM: serving.keyPEM, clientCAPEM: whole.authority.certificatePEM,
            policy: .optional)
        let http = HTTPServer(
            configuration: HTTPServerConfiguration(host: "127.0.0.1", port: 0, tls: tls), service: api,
            group: whole.group)
        dismiss.value = { http.dismissClients() }
        (self.whole, self.api, self.http) = (whole, api, http)
        url = "https://127.0.0.1:\(try await http.start())"
    }

    private var files: [String] {
        ["--cacert", "\(whole.directory)/ca.crt", "--cert", "\(whole.directory)/admin.crt"]
            + ["--key", "\(whole.directory)/admin.key"]
    }

    /// Head and body of the answer.
    func ask(_ path: String, _ more: [String] = []) throws -> String {
        try TestServer.run("curl", ["-sSi", "-A", "test", "--max-time", "60"] + files + more + [url + path]).out
    }

    func watch(_ path: String) throws -> CurlWatch {
        try CurlWatch(["-sSN", "--max-time", "240"] + files + [url + path])
    }

    func dismissClients() {
        http.dismissClients()
        api.dismissClients()
    }

    func stop() async {
        api.drain()
        await http.stop(grace: .zero)
    }
}

private final class Mutexed<Value: Sendable>: Sendable {
    private let state: Mutex<Value>
    init(_ value: Value) { state = Mutex(value) }
    var value: Value {
        get { state.withLock { $0 } }
        set { state.withLock { $0 = newValue } }
    }
}

@Suite(.serialized) struct CutOffMasterTests {
    @Test func `a master says in its health whether it hears a leader`() async throws {
        let whole = try await TestServer()
        #expect(try whole.curl("GET", "/livez", more: ["-i"]).body.contains("tern-leader: known"))
        for (leaderless, isLong) in [(Duration.zero, false), (.seconds(60), true)] {
            let alone = try await CutOffMaster(whole, leaderless: leaderless)
            let answer = try alone.ask("/livez")
            #expect(answer.contains("200") && answer.contains("tern-leader: none") && answer.hasSuffix("ok"))
            // Balancers of earlier versions leave a master that answers with this.
            #expect(answer.contains("retry-after: 1") == isLong)
            await alone.stop()
        }
        await whole.stop()
    }

    @Test func `watches of clients end when a master sends its clients away`() async throws {
        let whole = try await TestServer()
        let alone = try await CutOffMaster(whole)
        let watch = try alone.watch("/api/v1/namespaces?watch=1&resourceVersion=1&allowWatchBookmarks=true")
        let events = try await watch.events { $0.count >= 3 }
        #expect(events.count >= 3, "two namespaces and a bookmark")
        alone.dismissClients()
        try await watch.waitForEnd()
        await alone.stop()
        await whole.stop()
    }

    @Test func `clients are made to repeat what was refused for want of a leader, if they were sent away before`()
        async throws
    {
        let whole = try await TestServer()
        let object = #"{"metadata":{"name":"a"}}"#
        let write = ["--http1.1", "-H", "content-type: application/json", "-d", object]
        for isDismissed in [true, false] {
            let alone = try await CutOffMaster(whole, dismissesFirst: isDismissed)
            for more in [write, ["--http1.1"], ["--http1.1", "-X", "DELETE"]] {
                let answer = try alone.ask("/api/v1/namespaces/default/configmaps", more)
                #expect(answer.contains(" 503 ") && answer.contains("no leader"), "\(answer)")
                #expect(answer.contains("retry-after: 1") == isDismissed, "\(more)")
            }
            await alone.stop()
        }
        await whole.stop()
    }
}
