// Watches over WebSocket, as dashboards in a browser open them.
import API
import NIOCore
import NetHTTP
import NetPKI
import Synchronization
import TestSupport
import Testing

private final class Received: Sendable {
    let messages = Mutex<[(bytes: [UInt8], isText: Bool)]>([])
    let closeCode = Mutex<UInt16?>(nil)

    /// Fails unless each message is one event in text.
    func events() throws -> [String] {
        try messages.withLock { $0 }.map { message in
            #expect(message.isText)
            let event = try JSON.parse(String(decoding: message.bytes, as: UTF8.self))
            return "\(event["type"]?.string ?? "") \(event["object"]?.name ?? "")"
        }
    }
}

@Suite(.serialized) struct WebSocketWatchTests {
    private static let labels = ["apiserver", "", "configmaps", "namespace", "", "WATCH", "v1"]

    private func create(_ name: String, _ server: TestServer) async throws {
        let object: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": .string(name)]]
        _ = try await server.client.create(.configMaps, namespace: "default", object)
    }

    /// Jane watches the ConfigMaps `a` and `b`, with her token among the subprotocols.
    private func watch(
        _ query: String, accept: String = "*/*",
        _ body: (TestServer, WebSocketConnection, Received) async throws -> Void
    ) async throws {
        let server = try await TestServer()
        let role: JSON = [
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": ["name": "jane"],
            "rules": [["apiGroups": [""], "resources": ["configmaps"], "verbs": ["watch"]]]
        ]
        let binding: JSON = [
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding", "metadata": ["name": "jane"],
            "roleRef": ["apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "jane"],
            "subjects": [["apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "jane"]]
        ]
        _ = try await server.client.create(.clusterRoles, namespace: nil, role)
        _ = try await server.client.create(.clusterRoleBindings, namespace: nil, binding)
        for name in ["a", "b"] { try await create(name, server) }
        let tls = try ClientTLS(trustRootsPEM: server.authority.certificatePEM)
        let http = HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: server.group)
        var request = HTTPClientRequest(
            method: "GET", endpoint: HTTPEndpoint(host: "127.0.0.1", port: server.port, isSecure: true),
            target: "/api/v1/namespaces/default/configmaps?watch=1&" + query)
        request.headers.append(("accept", accept))
        let token = "base64url.bearer.authorization.k8s.io." + Base64.encode("jane-token".utf8).filter { $0 != "=" }
        let socket = try await http.webSocket(request, protocols: [token, "base64.binary.k8s.io"])
        let received = Received()
        socket.onMessage { bytes, isText in
            received.messages.withLock { $0.append((Array(bytes.readableBytesView), isText)) }
        }
        socket.onClose { code in received.closeCode.withLock { $0 = code } }
        try await body(server, socket, received)
        socket.close()
        let running = server.registry.gauge("apiserver_longrunning_requests", help: "")
        try await eventually("the watch is released") { running.value(Self.labels) == 0 }
        await http.shutdown()
        await server.stop()
    }

    @Test(arguments: ["", "resourceVersion=0"])
    func `a watch sends each event as one message`(query: String) async throws {
        try await watch(query) { server, socket, received in
            #expect(socket.selectedProtocol == "base64.binary.k8s.io")
            try await eventually("the objects arrive") { received.messages.withLock { $0.count } == 2 }
            #expect(server.registry.gauge("apiserver_longrunning_requests", help: "").value(Self.labels) == 1)
            try await create("c", server)
            try await eventually("the change arrives") { received.messages.withLock { $0.count } == 3 }
            #expect(try received.events() == ["ADDED a", "ADDED b", "ADDED c"])
        }
    }

    @Test(arguments: ["", ";as=PartialObjectMetadata;g=meta.k8s.io;v=v1"])
    func `protobuf comes in binary messages without a length, and the timeout closes it`(form: String) async throws {
        try await watch("timeoutSeconds=1", accept: "application/vnd.kubernetes.protobuf" + form) { _, _, received in
            try await eventually("the socket closes") { received.closeCode.withLock { $0 } == 1000 }
            let messages = received.messages.withLock { $0 }
            #expect(messages.count == 2)
            #expect(messages.allSatisfy { !$0.isText && $0.bytes.starts(with: [0x0a, 5] + "ADDED".utf8) })
        }
    }
}
