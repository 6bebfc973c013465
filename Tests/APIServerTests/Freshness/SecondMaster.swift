// Another API server on the data of a `TestServer`, over a store that the test controls.
import API
import APIServer
import NIOCore
import NetHTTP
import NetPKI
import Objects

final class SecondMaster: Sendable {
    let api: APIServer
    private let first: TestServer
    private let http: HTTPServer
    private let port: Int

    init(_ first: TestServer, _ store: any ReplicatedStore) async throws {
        self.first = first
        api = first.another(over: store)
        api.start()
        let serving = try first.authority.issue(CertificateSpec(commonName: "api", ipAddresses: ["127.0.0.1"]))
        let tls = try ServerTLS(
            certificatePEM: serving.certificatePEM, keyPEM: serving.keyPEM, clientCAPEM: first.authority.certificatePEM,
            policy: .optional)
        http = HTTPServer(
            configuration: HTTPServerConfiguration(host: "127.0.0.1", port: 0, tls: tls), service: api,
            group: first.group)
        port = try await http.start()
    }

    /// Sends a request with a token, or else as the administrator.
    func ask(
        _ method: String, _ path: String, _ body: JSON? = nil, token: String? = nil
    ) throws -> (status: Int, body: String) {
        try first.curl(
            method, path, body: body?.text,
            contentType: method == "PATCH" ? PatchType.merge.rawValue : "application/json", user: token,
            more: ["--connect-to", "::127.0.0.1:\(port)"])
    }

    /// Stops both masters.
    func stop() async {
        api.drain()
        await http.stop(grace: .zero)
        await first.stop()
    }
}

extension TestServer {
    /// By default, none of its writes counts as held, however slow the machine is.
    func another(over store: any ReplicatedStore, heldAfter window: Duration = .seconds(600)) -> APIServer {
        var configuration = APIServerConfiguration(name: "m2")
        configuration.conflictRetryWindow = window
        return APIServer(
            configuration, store: store, schema: SchemaTable(), policy: policy, metrics: MetricsRegistry(),
            group: group, logger: logger)
    }
}
