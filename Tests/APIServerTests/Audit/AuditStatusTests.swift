// The status codes in the audit log, for requests that others answer than the API server itself.
import API
import APIServer
import Foundation
import NIOCore
import NetHTTP
import NetPKI
import TestSupport
import Testing

/// Answers on paths of its own, beside the API server.
private struct Neighbour: HTTPService {
    let server: APIServer

    func admit(
        _ head: HTTPRequest, on eventLoop: any EventLoop, _ decide: @escaping @Sendable (HTTPAdmission) -> Void
    ) {
        server.admit(head, on: eventLoop, decide)
    }

    func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        if request.path == "/tern/ca" {
            return server.record(request, response) { response.send(status: 200, headers: [], body: ByteBuffer()) }
        }
        server.permit(request, response) { response.send(status: 409, headers: [], body: ByteBuffer()) }
    }
}

@Suite(.serialized) struct AuditStatusTests {
    private struct Recorded {
        let bench: PodBench
        let path = NSTemporaryDirectory() + "audit-\(UInt32.random(in: 0 ... .max)).log"

        init() async throws {
            let text = "{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: Metadata}]}"
            let policy = try AuditPolicy(file: try YAML.parse(Array(text.utf8)))
            bench = try await PodBench(audit: AuditSettings(policy: policy, file: AuditFileSettings(path: path)))
        }

        /// Stage and status of the events with this ID.
        func events(_ auditID: String) async throws -> [String] {
            await bench.server.server.finishAudit()
            let text = try String(contentsOfFile: path, encoding: .utf8)
            return try text.split(separator: "\n").map { try JSON.parse(String($0)) }.filter {
                $0["auditID"]?.string == auditID
            }.map { "\($0["stage"]?.string ?? "") \($0["responseStatus", "code"]?.int ?? 0)" }
        }

        func stop() async throws {
            await bench.stop()
            try FileManager.default.removeItem(atPath: path)
        }
    }

    private static func expected(_ status: Int) -> [String] {
        ["RequestReceived 0", "ResponseStarted \(status)", "ResponseComplete \(status)"]
    }

    @Test func `a proxied request has the status that the client got`() async throws {
        let log = try await Recorded()
        let pod = try await log.bench.pod("p") { request, response in
            response.send(status: request.path == "/" ? 200 : 404, headers: [], body: ByteBuffer(string: "x"))
        }
        try await log.bench.expose("s", port: 80, to: pod.port, pod: "p")
        let api = "/api/v1/namespaces/default"
        let upgrade = [
            "Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13",
            "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ=="
        ]
        for (name, path, more, status) in [
            ("pod", "\(api)/pods/p/proxy/none", [], 404), ("service", "\(api)/services/s:80/proxy/none", [], 404),
            ("node", "/api/v1/nodes/w1/proxy/missing", [], 404), ("good", "\(api)/pods/p/proxy/", [], 200),
            ("moved", "\(api)/pods/p/proxy", [], 301), ("upgrade", "\(api)/pods/p/proxy/none", upgrade, 404),
            ("unknown", "\(api)/pods/q/proxy/", [], 404)
        ] as [(String, String, [String], Int)] {
            let answer = try log.bench.server.curl(
                "GET", path, headers: ["Audit-ID: \(name)"] + more, more: ["--http1.1"])
            #expect(answer.status == status, "\(name): \(answer)")
            #expect(try await log.events(name) == Self.expected(status), "\(name)")
        }
        await pod.server.stop(grace: .zero)
        try await log.stop()
    }

    @Test func `an upgraded request is complete when its stream ends`() async throws {
        let log = try await Recorded()
        let server = log.bench.server
        let spec = CertificateSpec(commonName: "admin", organizations: ["system:masters"], usages: [.client])
        let admin = try TLSIdentity(try server.authority.issue(spec))
        let tls = try ClientTLS(trustRootsPEM: server.authority.certificatePEM, identity: admin)
        let http = HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: server.group)
        var request = HTTPClientRequest(
            method: "GET", endpoint: HTTPEndpoint(host: "127.0.0.1", port: server.port, isSecure: true),
            target: "/api/v1/namespaces?watch=1")
        request.headers.append(("audit-id", "socket"))
        let socket = try await http.webSocket(request, protocols: [])
        socket.onMessage { _, _ in }
        #expect(try await log.events("socket") == Array(Self.expected(101).dropLast()))
        socket.close()
        try await eventually("the end is recorded") { try await log.events("socket") == Self.expected(101) }
        await http.shutdown()
        try await log.stop()
    }

    @Test func `a request whose body is too large has the refusal's status`() async throws {
        let log = try await Recorded()
        // Without a length, the server admits the request before it sees the size.
        for (name, version, length) in [
            ("one", "--http1.1", "Transfer-Encoding: chunked"), ("two", "--http2", "Content-Length:")
        ] {
            let answer = try log.bench.server.curl(
                "POST", "/api/v1/namespaces/default/configmaps", body: String(repeating: " ", count: 4 << 20),
                headers: ["Audit-ID: \(name)", length], more: [version])
            #expect(answer.status == 413, "\(answer)")
            #expect(try await log.events(name) == ["RequestReceived 0", "ResponseComplete 413"], "\(name)")
        }
        try await log.stop()
    }

    @Test func `a request on a path that the master answers beside the API has one event with its status`() async throws
    {
        let log = try await Recorded()
        let place = log.bench.server.directory
        let (neighbour, port) = try await log.bench.server.startKubelet(Neighbour(server: log.bench.server.server))
        let administrator = ["--cert", place + "/admin.crt", "--key", place + "/admin.key"]
        let known = ["RequestReceived 0", "ResponseComplete"]
        for (name, path, words, status, stages) in [
            ("answered", "transfer", administrator, 409, known),
            ("body", "transfer", administrator + ["-d", "x"], 409, known),
            ("refused", "transfer", [], 403, known), ("refused-body", "transfer", ["-d", "x"], 403, known),
            ("wrong", "transfer", ["-H", "Authorization: Bearer wrong"], 401, ["ResponseStarted"]),
            ("wrong-body", "transfer", ["-H", "Authorization: Bearer wrong", "-d", "x"], 401, ["ResponseStarted"]),
            ("free", "ca", [], 200, known)
        ] as [(String, String, [String], Int, [String])] {
            let common = ["-sS", "--cacert", place + "/ca.crt", "-o", "/dev/null", "-w", "%{http_code}"]
            let own = ["-H", "Audit-ID: \(name)", "https://127.0.0.1:\(port)/tern/\(path)"]
            let answer = try TestServer.run("curl", common + words + own)
            #expect(answer.out == "\(status)", "\(name): \(answer)")
            let events = try await log.events(name)
            #expect(events == stages.dropLast() + [stages[stages.count - 1] + " \(status)"], "\(name)")
        }
        await neighbour.stop(grace: .zero)
        try await log.stop()
    }
}
