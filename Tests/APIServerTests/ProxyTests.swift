// Proxy subresources and calls to Services: a stand-in for a kubelet opens tunnels to servers of the test, as if they
// were pods.
import API
import APIServer
import Foundation
import NIOCore
import NetHTTP
import NetPKI
import Testing

private func describe(_ request: HTTPRequest, _ response: HTTPResponseWriter) {
    let names = ["authorization", "impersonate-user", "x-forwarded-uri", "x-mine", "x-remote-user"]
    let headers = names.map { "\($0)=\(request.header($0) ?? "-")" }.joined(separator: " ")
    response.send(
        status: 200, headers: [("content-type", "text/plain"), ("access-control-allow-origin", "*")],
        body: ByteBuffer(string: "\(request.method) \(request.target) \(request.body.readableBytes) \(headers)"))
}

@Suite(.serialized) struct ProxyTests {
    @Test func `requests pass to pods, services and kubelets with all their parts but credentials`() async throws {
        let bench = try await PodBench()
        let pod = try await bench.pod("p", describe)
        try await bench.expose("s", port: 80, to: pod.port, pod: "p")
        let api = "/api/v1/namespaces/default"
        for name in ["pods/p", "pods/p:\(pod.port)", "pods/http:p:web", "services/s:80", "services/http:s:main"] {
            let answer = try bench.server.curl(
                "PUT", "\(api)/\(name)/proxy/a%20b/c//d/?q=1&r=%2F", body: "12345", headers: ["x-mine: yes"])
            #expect(answer.status == 200)
            #expect(
                answer.body == "PUT /a%20b/c//d/?q=1&r=%2F 5 authorization=- impersonate-user=- "
                    + "x-forwarded-uri=\(api)/\(name)/proxy/a%20b/c//d/ x-mine=yes x-remote-user=-",
                "\(name): \(answer)")
        }
        let text = try bench.server.curl("GET", "\(api)/pods/p/proxy/x", headers: ["accept: text/plain"], more: ["-i"])
        #expect(text.status == 200 && !text.body.lowercased().contains("access-control"), "\(text)")
        let bare = try bench.server.curl("GET", "\(api)/pods/p/proxy?x=1", more: ["-i"])
        #expect(bare.status == 301 && bare.body.contains("location: \(api)/pods/p/proxy/?x=1"), "\(bare)")
        let kubelet = try bench.server.curl("GET", "/api/v1/nodes/w1/proxy/stats/summary?a=b")
        #expect(kubelet.status == 200 && kubelet.body == "kubelet GET /stats/summary?a=b", "\(kubelet)")
        await pod.server.stop(grace: .zero)
        await bench.stop()
    }

    @Test func `links and redirects to the pod's own root lead below the proxy's path`() async throws {
        let bench = try await PodBench()
        let pod = try await bench.pod("p") { request, response in
            guard request.path == "/page" else {
                return response.send(status: 302, headers: [("location", "/page?x=1")], body: ByteBuffer())
            }
            let page = "<a href=\"/other\">o</a><a href=near>n</a><script>'<a href=\"/x\">'</script>"
            response.send(
                status: 200, headers: [("content-type", "text/html; charset=utf-8")], body: ByteBuffer(string: page))
        }
        let root = "/api/v1/namespaces/default/pods/p/proxy"
        let moved = try bench.server.curl("GET", root + "/", more: ["-i"])
        #expect(moved.status == 302 && moved.body.contains("location: \(root)/page?x=1"), "\(moved)")
        let page = try bench.server.curl("GET", root + "/page")
        #expect(
            page.body == "<a href=\"\(root)/other\">o</a><a href=near>n</a><script>'<a href=\"/x\">'</script>",
            "\(page)")
        await pod.server.stop(grace: .zero)
        await bench.stop()
    }

    @Test(arguments: [
        ("gzip", "H4sIAAAAAAAAA7NJVMgoSk2zVdLPL8lILVKyy7fRT7QDANLa3CYWAAAA"),
        ("deflate", "eJyzSVTIKEpNs1XSzy/JSC1Sssu30U+0AwBQvQbs")
    ])
    func `links in a compressed page are rewritten too`(_ encoding: String, _ body: String) async throws {
        let bench = try await PodBench()
        let page = try #require(Data(base64Encoded: body))
        let pod = try await bench.pod("p") { _, response in
            let headers = [("content-type", "text/html"), ("content-encoding", encoding)]
            response.send(status: 200, headers: headers, body: ByteBuffer(bytes: page))
        }
        let root = "/api/v1/namespaces/default/pods/p/proxy"
        let answer = try bench.server.curl("GET", root + "/page")
        #expect(answer.body == "<a href=\"\(root)/other\">o</a>", "\(answer)")
        await pod.server.stop(grace: .zero)
        await bench.stop()
    }

    @Test func `an address that belongs to no pod of the namespace is not reached`() async throws {
        let bench = try await PodBench()
        let pod = try await bench.pod("p", describe)
        try await bench.expose("forged", port: 80, to: pod.port, pod: nil)
        try await bench.expose("wrong", port: 80, to: pod.port, pod: "p", address: "10.244.1.6")
        let api = "/api/v1/namespaces/default"
        func status(_ path: String) throws -> (Int, String) {
            let answer = try bench.server.json("GET", path)
            return (answer.status, answer.body["message"]?.string ?? "")
        }
        #expect(
            try status("\(api)/services/forged:80/proxy/") == (503, "no endpoints available for service \"forged\""))
        #expect(try status("\(api)/services/wrong:80/proxy/") == (503, "no endpoints available for service \"wrong\""))
        #expect(
            try status("\(api)/services/wrong:81/proxy/") == (503, "no service port 81 found for service \"wrong\""))
        #expect(try status("\(api)/services/none/proxy/") == (404, "services \"none\" not found"))
        #expect(try status("\(api)/pods/ftp:p:1/proxy/") == (400, "invalid pod request \"ftp:p:1\""))
        #expect(try status("/api/v1/nodes/w1:22/proxy/") == (400, "address not allowed"))
        await pod.server.stop(grace: .zero)
        let dead = try status("\(api)/pods/p/proxy/x")
        #expect(dead.0 == 503 && dead.1.hasPrefix("error trying to reach service: "), "\(dead)")
        await bench.stop()
    }

    @Test func `a Service is reached while one endpoint is dead, and through a pod that terminates`() async throws {
        let bench = try await PodBench()
        let (alive, dead) = (
            try await bench.pod("p", describe), try await bench.pod("q", address: "10.244.1.6", describe)
        )
        await dead.server.stop(grace: .zero)
        try await bench.expose("s", port: 80, to: alive.port, pod: "p")
        let client = bench.server.client
        var slice = try await client.get(.endpointSlices, namespace: "default", name: "s-1")
        var other = slice
        other["metadata"] = ["name": "s-2", "labels": ["kubernetes.io/service-name": "s"]]
        other["ports"] = [["name": "main", "port": .int(Int64(dead.port))]]
        other["endpoints"] = [
            [
                "addresses": ["10.244.1.6"], "nodeName": "w1",
                "targetRef": ["kind": "Pod", "namespace": "default", "name": "q"]
            ]
        ]
        _ = try await client.create(.endpointSlices, namespace: "default", other)
        func status() throws -> Int {
            try bench.server.curl("POST", "/api/v1/namespaces/default/services/s:80/proxy/").status
        }
        for _ in 0..<8 { #expect(try status() == 200) }
        try await client.delete(.endpointSlices, namespace: "default", name: "s-2", DeleteOptions())
        for serves in [true, false] {
            var endpoint = try #require(slice["endpoints"]?[0])
            endpoint["conditions"] = ["ready": false, "terminating": true, "serving": .bool(serves)]
            slice["endpoints"] = [endpoint]
            slice = try await client.update(.endpointSlices, namespace: "default", name: "s-1", slice)
            #expect(try status() == (serves ? 200 : 503))
        }
        await alive.server.stop(grace: .zero)
        await bench.stop()
    }

    @Test func `a WebSocket and a body above the API's limit pass through`() async throws {
        let bench = try await PodBench()
        let pod = try await bench.pod("p") { request, response in
            guard request.upgradeProtocol != nil else { return describe(request, response) }
            response.upgradeToWebSocket(protocol: nil) { socket in
                socket.onMessage { bytes, _ in socket.send(binary: bytes) }
            }
        }
        let admin = try TLSIdentity(
            try bench.server.authority.issue(CertificateSpec(commonName: "admin", organizations: ["system:masters"])))
        let tls = try ClientTLS(trustRootsPEM: bench.server.authority.certificatePEM, identity: admin)
        let client = HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: bench.server.group)
        let endpoint = HTTPEndpoint(host: "127.0.0.1", port: bench.server.port, isSecure: true)
        let target = "/api/v1/namespaces/default/pods/p/proxy/big"
        let socket = try await client.webSocket(
            HTTPClientRequest(method: "GET", endpoint: endpoint, target: target))
        let (messages, continuation) = AsyncStream<String>.makeStream()
        socket.onMessage { bytes, _ in continuation.yield(String(buffer: bytes)) }
        socket.send(binary: ByteBuffer(string: "echo"))
        for await message in messages {
            #expect(message == "echo")
            break
        }
        socket.close()
        let size = 20 << 20
        let sent = HTTPClientRequest(
            method: "POST", endpoint: endpoint, target: target, body: ByteBuffer(repeating: 1, count: size))
        let answer = try await client.send(sent)
        #expect(String(buffer: answer.body).hasPrefix("POST /big \(size) "), "\(String(buffer: answer.body))")
        await client.shutdown()
        await pod.server.stop(grace: .zero)
        await bench.stop()
    }
}
