// The way into the dashboard: the gate of its local port, the kubeconfig, the page's own functions; and all of it on a
// cluster.
import API
import Glibc
import Monitoring
import Operations
import System
import Testing

@Suite struct DashboardGateTests {
    private let gate = DashboardGate(key: "0123456789abcdef")

    private func judge(_ target: String, _ adjust: (inout DashboardGate.Request) -> Void = { _ in }) -> Int {
        var request = DashboardGate.Request(target: target)
        request.host = "127.0.0.1:8765"
        request.cookie = "other=1; tern-0123=0123456789abcdef"
        adjust(&request)
        return switch gate.evaluate(request) {
        case .forward: 200
        case .enter: 303
        case .refused(let status, _): status
        }
    }

    @Test(arguments: [
        "/dashboard/", "/dashboard/masters", "/dashboard/pods/shop/web", "/api/v1/pods?watch=true", "/readyz",
        "/api/v1/namespaces/shop/pods/web/log?follow=true", "/apis/batch/v1/jobs"
    ])
    func `a browser with the key reads what the page shows`(_ target: String) { #expect(judge(target) == 200) }

    @Test(arguments: [
        "/api/v1/secrets", "/api/v1/namespaces/shop/secrets", "/api/v1/namespaces/shop/pods/web/proxy/",
        "/api/v1/namespaces/shop/services/web/proxy/x/log", "/api/v1/namespaces/shop/pods/web/exec",
        "/dashboard/../api/v1/secrets", "/dashboard/%2e%2e/api/v1/secrets", "/tern/status", "/", "", "x",
        "/api/v1/nodes/w1/proxy/logs/"
    ])
    func `nothing else is forwarded`(_ target: String) { #expect(judge(target) == 404) }

    @Test func `without the key, from another name, or to write, a request is refused`() {
        #expect(judge("/dashboard/") { $0.cookie = nil } == 403)
        #expect(judge("/dashboard/") { $0.cookie = "tern-0123=0123" } == 403)
        #expect(judge("/dashboard/") { $0.host = "evil.example:8765" } == 403)
        #expect(judge("/dashboard/") { $0.host = nil } == 403)
        #expect(judge("/api/v1/pods") { $0.method = "POST" } == 405)
        #expect(judge("/api/v1/pods") { $0.isUpgrade = true } == 405)
        #expect(judge("/?key=x") { ($0.key, $0.cookie) = ("x", nil) } == 403)
        #expect(judge("/?key=...") { ($0.key, $0.cookie) = ("0123456789abcdef", nil) } == 303)
        #expect(gate.cookie.contains("SameSite=Strict") && gate.cookie.contains("HttpOnly"))
    }
}

@Suite struct UserContextTests {
    private static let file = """
        apiVersion: v1
        current-context: a
        contexts:
        - {name: a, context: {cluster: c, user: u, namespace: shop}}
        - {name: b, context: {cluster: c, user: program}}
        - {name: broken, context: {cluster: none, user: u}}
        clusters:
        - {name: c, cluster: {server: "https://10.0.0.1:6443", certificate-authority-data: QUJD}}
        users:
        - {name: u, user: {client-certificate: me.crt, client-key: /keys/me.key}}
        - {name: program, user: {exec: {command: ./login, args: [x], env: [{name: A, value: b}]}}}
        """

    private func context(_ name: String? = nil, _ files: [String] = [file]) throws -> UserContext {
        try UserContext(files: try files.map { (folder: "/home/me", content: try YAML.parse($0)) }, context: name)
    }

    @Test func `a kubeconfig names server, authority and credentials, with paths from its folder`() throws {
        let chosen = try context()
        #expect(chosen.server == "https://10.0.0.1:6443")
        #expect(chosen.namespace == "shop")
        #expect(try [chosen.name, context("b").name] == ["a", "b"])
        #expect(chosen.authority == .inline(Array("ABC".utf8)))
        #expect(chosen.certificate == .file("/home/me/me.crt"))
        #expect(chosen.key == .file("/keys/me.key"))
        let program = try #require(try context("b").program)
        #expect(program.command == "/home/me/./login")
        #expect(program.arguments == ["x"] && program.variables == ["A": "b"])
    }

    @Test func `of several files the first with an entry counts`() throws {
        let first = "current-context: b\nusers:\n- {name: program, user: {token: mine}}"
        let chosen = try context(nil, [first, Self.file])
        #expect(chosen.token == .inline(Array("mine".utf8)))
        #expect(chosen.program == nil)
    }

    @Test(arguments: ["none", "broken"]) func `a context without a cluster is refused`(_ name: String) {
        #expect(throws: UserContextError.self) { try context(name) }
        #expect(throws: UserContextError.self) { try context(nil, ["{}"]) }
    }
}

@Suite struct DashboardPageTests {
    private static let root = #filePath.split(separator: "/").dropLast(3).reduce("") { "\($0)/\($1)" }

    @Test(
        .enabled(if: Subprocess.find("node") != nil, "needs node; make test-all installs it"),
        arguments: ["data", "survival"])
    func `the page's functions give what the page shows`(_ name: String) throws {
        let result = try Subprocess.attempt(["node", "\(Self.root)/Tests/ClusterTests/Dashboard/\(name).test.mjs"])
        #expect(result.status == 0, "\(result.output)")
    }
}

extension ClusterTests {
    @Test func `the dashboard shows the masters, and a pod's creation from the client to its readiness`() async throws {
        let cluster = try cluster()
        try cluster.kubectl("run", "traced", "--image=tern.local/tools:1", "--", "sleep", "3600")
        try cluster.kubectl("wait", "--for=condition=Ready", "pod/traced", "--timeout=60s")
        let trace = try JSON.parse(Array(try cluster.tern("trace", "pod", "traced", "-o", "json").utf8))
        let parts = (trace["steps"]?.elements ?? []).compactMap { $0["part"]?.string }
        for part in [
            "client", "API server", "store", "scheduler", "kubelet", "sandbox", "network", "image", "container",
            "status"
        ] { #expect(parts.contains(part), "\(part) is not among \(parts)") }
        #expect(trace["readySeconds"]?.double ?? 0 > 0)
        #expect(trace["trouble"] == nil)
        let masters = try JSON.parse(Array(try cluster.kubectl("get", "--raw", "/dashboard/masters").utf8))
        #expect(masters["masters"]?.elements.filter { $0["status", "term"] == masters["term"] }.count == 3)
        #expect(masters["masters"]?.elements.allSatisfy { $0["status", "vitals"] != nil } == true)
        let reserves = masters["masters"]?[0]?["status", "vitals", "reserves"]?.elements ?? []
        #expect(reserves.contains { $0["name"] == "node ports" && $0["limit"] == 2768 })

        let process = try cluster.launch([cluster.binary, "dashboard", "--port", "0"], log: "dashboard")
        defer { kill(process, SIGTERM) }
        var url = ""
        try await cluster.eventually("the dashboard prints its URL") {
            url = try Files.text("\(cluster.folder)/.tern/log/dashboard.log").filter { !$0.isNewline }
            return url.hasPrefix("http://127.0.0.1:")
        }
        let page = try Subprocess.run(["curl", "-sSL", "--cookie-jar", "\(cluster.folder)/cookies", url])
        #expect(page.contains("<title>Tern</title>"))
        let door = String(url.prefix { $0 != "?" })
        #expect(try Subprocess.run(["curl", "-sS", "\(door)dashboard/masters"]).contains("it contains the key"))
        let list = ["curl", "-sS", "--cookie", "\(cluster.folder)/cookies", "\(door)api/v1/pods"]
        #expect(try Subprocess.run(list).contains("\"traced\""))
        #expect(try Subprocess.run(list.dropLast() + ["\(door)dashboard/what-if"]).contains("default/traced"))
        #expect(try Subprocess.run(list.dropLast() + ["\(door)dashboard/context"]).contains("\"tern\""))
        try cluster.kubectl("delete", "pod", "traced", "--now")
    }
}
