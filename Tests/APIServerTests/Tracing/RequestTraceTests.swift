// A request's way through the API server and the store, as a collector and as the journal of pods see it; and the
// master's own pages behind authentication.
import API
import APIServer
import Logging
import NIOCore
import NIOPosix
import NetHTTP
import Testing
import Tracing

private struct OnePage: MasterPages {
    func answer(_ request: MasterPageRequest) async throws(StatusError) -> HTTPServerResponse? {
        if request.path == ["pods", "secret"] { try request.require(.pods, namespace: "kube-system", name: "secret") }
        if request.path != ["page"] { return nil }
        return HTTPServerResponse(
            status: 200, headers: [("content-type", "text/html"), ("x-page", "yes")], body: ByteBuffer(string: "<p>hi"))
    }
}

@Suite(.serialized) struct RequestTraceTests {
    private static let trace = "0af7651916cd43dd8448eb211c80319c"

    private func pod(_ name: String) -> String {
        "{\"metadata\":{\"name\":\"\(name)\"},\"spec\":{\"containers\":[{\"name\":\"c\",\"image\":\"i\"}]}}"
    }

    @Test func `a client's trace goes on in the server, in the store and in the pod that it creates`() async throws {
        let collector = TraceCollector()
        let port = try await collector.start(MultiThreadedEventLoopGroup.singleton)
        let settings = try TracerSettings(url: "http://127.0.0.1:\(port)", share: 1)
        let server = try await TestServer(limits: {
            do {
                $0.tracer = try Tracer(
                    settings, service: "tern-master", instance: "m1", group: MultiThreadedEventLoopGroup.singleton,
                    logger: Logger(label: "tracer"))
            } catch { Issue.record("\(error)") }
        })
        try await createAccount(server)
        let pods = "/api/v1/namespaces/default/pods"
        let answer = try server.curl(
            "POST", pods, body: pod("traced"),
            headers: ["traceparent: 00-\(Self.trace)-b7ad6b7169203331-01", "audit-id: my-request"])
        #expect(answer.status == 201)
        let request = try await collector.span { $0.trace == Self.trace && $0.kind == 2 }
        #expect(request.name == "create pods")
        #expect(request.parent == "b7ad6b7169203331")
        #expect(request.attributes["audit-id"] == "my-request")
        #expect(request.attributes["http.response.status_code"] == "201")
        let commit = try await collector.span { $0.trace == Self.trace && $0.name == "commit" }
        #expect(commit.parent == request.span)
        #expect(commit.start >= request.start && commit.end <= request.end)
        let made = try JSON.parse(answer.body)
        #expect(made.annotations[TraceContext.annotation] == "00-\(Self.trace)-\(request.span)-01")

        let plain = try JSON.parse(try server.curl("POST", pods, body: pod("plain")).body)
        #expect(plain.annotations[TraceContext.annotation] == nil)
        let trace = plain.uid.filter { $0 != "-" }
        _ = try await collector.span { $0.trace == trace && $0.name == "create pods" }
        await server.stop()
        await collector.stop()
    }

    /// Pods are refused until their namespace has its account.
    private func createAccount(_ server: TestServer) async throws {
        let account: JSON = ["apiVersion": "v1", "kind": "ServiceAccount", "metadata": ["name": "default"]]
        _ = try await server.client.create(
            GroupVersionResource("", "v1", "serviceaccounts"), namespace: "default", account)
    }

    @Test func `the journal has the creation and the binding of a pod, with the request and its times`() async throws {
        let server = try await TestServer()
        try await createAccount(server)
        let answer = try server.curl(
            "POST", "/api/v1/namespaces/default/pods?fieldManager=kubectl-run", body: pod("web"),
            headers: ["audit-id: my-request"])
        let uid = try JSON.parse(answer.body).uid
        let binding: JSON = ["metadata": ["name": "web"], "target": ["kind": "Node", "name": "w1"]]
        _ = try await server.client.create(
            .pods, namespace: "default", name: "web", subresource: "binding", binding)
        let writes = server.server.writes(ofPod: uid)
        #expect(writes.map { $0["action"]?.string } == ["create", "bind"])
        let first = try #require(writes.first)
        #expect(first["request"] == "my-request")
        #expect(first["manager"] == "kubectl-run")
        #expect(first["user"] == "admin")
        let began = try #require(first["began"]?.double), proposed = try #require(first["proposed"]?.double)
        let committed = try #require(first["committed"]?.double)
        #expect(began <= proposed && proposed <= committed)
        #expect(writes.last?["request"] == nil)
        #expect(server.server.writes(ofPod: "other").isEmpty)
        await server.stop()
    }

    @Test func `the master's pages are shown to users who may read their path`() async throws {
        let server = try await TestServer(limits: { $0.pages = OnePage() })
        let page = try server.curl("GET", "/dashboard/page", more: ["-D", "-"])
        #expect(page.status == 200)
        #expect(page.body.contains("<p>hi") && page.body.contains("x-page: yes"))
        #expect(page.body.contains("content-type: text/html"))
        #expect(try server.curl("GET", "/dashboard/page", user: "jane-token").status == 403)
        #expect(try server.curl("GET", "/dashboard/page", user: "wrong").status == 401)
        #expect(try server.curl("GET", "/dashboard/other").status == 404)
        #expect(try server.curl("POST", "/dashboard/page").status == 405)
        let role: JSON = [
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": ["name": "page"],
            "rules": [["nonResourceURLs": ["/dashboard/*"], "verbs": ["get"]]]
        ]
        let binding: JSON = [
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRoleBinding", "metadata": ["name": "page"],
            "subjects": [["kind": "User", "name": "jane", "apiGroup": "rbac.authorization.k8s.io"]],
            "roleRef": ["kind": "ClusterRole", "name": "page", "apiGroup": "rbac.authorization.k8s.io"]
        ]
        let group = "/apis/rbac.authorization.k8s.io/v1"
        #expect(try server.json("POST", "\(group)/clusterroles", body: role).status == 201)
        #expect(try server.json("POST", "\(group)/clusterrolebindings", body: binding).status == 201)
        #expect(try server.curl("GET", "/dashboard/page", user: "jane-token").status == 200)
        #expect(try server.curl("GET", "/dashboard/pods/secret", user: "jane-token").status == 403)
        await server.stop()
    }
}
