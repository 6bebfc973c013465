// Logs, commands and ports for clients that speak the older protocols of WebSockets, against a stand-in for the pod's
// kubelet with the protocols that kubelets support.
import API
import Foundation
import Logging
import NIOCore
import NIOPosix
import NetHTTP
import NetPKI
import Synchronization
import TestSupport
import Testing

/// Echoes standard input on standard output; first sends the protocol that it chose.
private struct EchoKubelet: HTTPService {
    func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        let offered = WebSocketHandshake.offered(request)
        if request.path.hasPrefix("/exec/"), let chosen = offered.first {
            return response.upgradeToWebSocket(protocol: chosen) { socket in
                socket.send(binary: ByteBuffer(string: "\u{1}\(chosen) of \(offered.count);"))
                socket.onMessage { message, _ in
                    var rest = message
                    guard rest.readInteger(as: UInt8.self) == 0 else { return }
                    socket.send(binary: ByteBuffer(string: "\u{1}" + String(buffer: rest)))
                }
            }
        }
        if request.path.hasPrefix("/portForward/"), request.upgradeProtocol == "spdy/3.1" {
            let headers = [("connection", "Upgrade"), ("upgrade", "SPDY/3.1")]
            return response.upgradeToRaw(status: 101, headers: headers) { raw in raw.onReceive { _ in } }
        }
        response.send(status: 200, headers: [], body: ByteBuffer(string: "log of \(request.path)\n"))
    }
}

private final class Messages: Sendable {
    private let all = Mutex<[(bytes: [UInt8], isText: Bool)]>([])
    var bytes: [UInt8] { all.withLock { $0.flatMap(\.bytes) } }
    var text: String { String(decoding: bytes, as: UTF8.self) }
    var areText: Bool { all.withLock { $0.allSatisfy(\.isText) } }
    func append(_ message: ByteBuffer, _ isText: Bool) {
        all.withLock { $0.append((Array(message.readableBytesView), isText)) }
    }
}

@Suite(.serialized) struct StreamProtocolTests {
    private func withPod(_ body: (TestServer, HTTPClient) async throws -> Void) async throws {
        let server = try await TestServer()
        let kubelet = try await server.startKubelet(EchoKubelet())
        let client = server.client
        _ = try await client.create(
            .serviceAccounts, namespace: "default",
            ["apiVersion": "v1", "kind": "ServiceAccount", "metadata": ["name": "default"]])
        var node = try await client.create(
            .nodes, namespace: nil, ["apiVersion": "v1", "kind": "Node", "metadata": ["name": "w1"]])
        node["status"] = [
            "addresses": [["type": "InternalIP", "address": "127.0.0.1"]],
            "daemonEndpoints": ["kubeletEndpoint": ["Port": .int(Int64(kubelet.port))]]
        ]
        _ = try await client.updateStatus(.nodes, namespace: nil, name: "w1", node)
        let pod: JSON = [
            "apiVersion": "v1", "kind": "Pod", "metadata": ["name": "p", "namespace": "default"],
            "spec": ["nodeName": "w1", "containers": [["name": "c", "image": "i"]]]
        ]
        _ = try await client.create(.pods, namespace: "default", pod)
        let admin = try server.authority.issue(
            CertificateSpec(commonName: "admin", organizations: ["system:masters"]))
        let tls = try ClientTLS(trustRootsPEM: server.authority.certificatePEM, identity: try TLSIdentity(admin))
        let http = HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: server.group)
        try await body(server, http)
        await http.shutdown()
        await kubelet.server.stop(grace: .seconds(1))
        await server.stop()
    }

    private func open(
        _ server: TestServer, _ http: HTTPClient, _ target: String, _ protocols: [String]
    ) async throws -> (WebSocketConnection, Messages) {
        let request = HTTPClientRequest(
            method: "GET", endpoint: HTTPEndpoint(host: "127.0.0.1", port: server.port, isSecure: true),
            target: "/api/v1/namespaces/default/pods/p/" + target)
        let socket = try await http.webSocket(request, protocols: protocols)
        let messages = Messages()
        socket.onMessage { messages.append($0, $1) }
        return (socket, messages)
    }

    @Test func `logs come as messages, binary or as base64`() async throws {
        try await withPod { server, http in
            let (binary, plain) = try await open(server, http, "log", ["binary.k8s.io"])
            #expect(binary.selectedProtocol == "binary.k8s.io")
            try await eventually("\(plain.text)") { plain.text == "log of /containerLogs/default/p/c\n" }
            let (_, encoded) = try await open(server, http, "log", ["base64.binary.k8s.io"])
            let expected = Base64.encode("log of /containerLogs/default/p/c\n".utf8)
            try await eventually("\(encoded.text)") { encoded.text == expected }
            #expect(encoded.areText)
        }
    }

    @Test(arguments: ["v5.channel.k8s.io", "v4.channel.k8s.io", "channel.k8s.io"])
    func `a command over binary channels reaches the kubelet as it is`(name: String) async throws {
        try await withPod { server, http in
            let token = "base64url.bearer.authorization.k8s.io.eA"
            let (socket, messages) = try await open(server, http, "exec?command=cat&stdin=1&stdout=1", [name, token])
            #expect(socket.selectedProtocol == name)
            socket.send(binary: ByteBuffer(string: "\u{0}hello"))
            let expected = "\u{1}\(name) of 1;\u{1}hello"
            try await eventually("\(messages.text)") { messages.text == expected }
            socket.close()
        }
    }

    @Test func `a command over base64 channels is translated`() async throws {
        try await withPod { server, http in
            let names = ["v4.base64.channel.k8s.io"]
            let (socket, messages) = try await open(server, http, "exec?command=cat&stdin=1&stdout=1", names)
            #expect(socket.selectedProtocol == names[0])
            socket.send(text: "0" + Base64.encode("hello".utf8))
            let expected = ["v4.channel.k8s.io of 1;", "hello"].map { "1" + Base64.encode($0.utf8) }.joined()
            try await eventually("\(messages.text)") { messages.text == expected }
            #expect(messages.areText)
            socket.close()
        }
    }

    @Test func `ports over channels begin with their numbers`() async throws {
        try await withPod { server, http in
            let names = ["v4.channel.k8s.io"]
            let (socket, messages) = try await open(server, http, "portforward?ports=80&ports=8080", names)
            #expect(socket.selectedProtocol == names[0])
            let expected: [UInt8] = [0, 80, 0, 1, 80, 0, 2, 0x90, 0x1F, 3, 0x90, 0x1F]
            try await eventually("\(messages.bytes)") { messages.bytes == expected }
            socket.close()
        }
    }

    @Test func `a browser's token among the subprotocols names its user`() async throws {
        try await withPod { server, _ in
            let bare = HTTPClient(
                configuration: HTTPClientConfiguration(
                    tls: try ClientTLS(trustRootsPEM: server.authority.certificatePEM)),
                group: server.group)
            let text = Base64.encode("jane-token".utf8).filter { $0 != "=" }
            do throws(HTTPClientError) {
                _ = try await bare.webSocket(
                    HTTPClientRequest(
                        method: "GET", endpoint: HTTPEndpoint(host: "127.0.0.1", port: server.port, isSecure: true),
                        target: "/api/v1/namespaces/default/pods/p/log"),
                    protocols: ["base64url.bearer.authorization.k8s.io." + text, "binary.k8s.io"])
                Issue.record("jane may read logs")
            } catch {
                #expect("\(error)".contains("User \\\"jane\\\" cannot get"), "\(error)")
            }
            await bare.shutdown()
        }
    }
}
