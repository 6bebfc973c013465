// Versions with different schemas: a webhook of the test converts `hostPort` of v1 to `host` and `port` of v2 and back.
import API
import Controllers
import Foundation
import NIOCore
import NetHTTP
import NetPKI
import Synchronization
import TestSupport
import Testing

/// A conversion webhook that counts its calls and can be told to misbehave.
private final class HostPortWebhook: HTTPService {
    enum Mode { case sound, refusing, renaming, short, garbage }

    private struct State {
        var mode = Mode.sound
        var sizes: [Int] = []
        var held: [@Sendable () -> Void]?
    }
    private let state = Mutex(State())

    var mode: Mode {
        get { state.withLock { $0.mode } }
        set { state.withLock { $0.mode = newValue } }
    }
    /// The number of objects in each call so far.
    var sizes: [Int] { state.withLock { $0.sizes } }

    /// Keeps back all answers until `release`.
    func hold() { state.withLock { $0.held = [] } }
    var isHoldingCall: Bool { state.withLock { $0.held?.isEmpty == false } }
    func release() { for answer in state.withLock({ $0.held.take() }) ?? [] { answer() } }

    func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        let isHeld = state.withLock { $0.held?.append { self.respond(to: request, response) } != nil }
        if isHeld { return }
        guard let review = Self.parsed(request.body), let question = review["request"] else {
            return response.send(status: 400, headers: [], body: ByteBuffer())
        }
        let objects = question["objects"]?.elements ?? []
        state.withLock { $0.sizes.append(objects.count) }
        let wanted = question["desiredAPIVersion"]?.string ?? ""
        var converted = objects.map { Self.convert($0, to: wanted) }
        var result: JSON = ["status": "Success"]
        switch mode {
        case .sound: break
        case .refusing: result = ["status": "Failure", "message": "no such host"]
        case .renaming: for index in converted.indices { converted[index]["metadata", "name"] = "other" }
        case .short: converted.removeLast()
        case .garbage: return response.send(status: 200, headers: [], body: ByteBuffer(string: "{\"a\":"))
        }
        let answer: JSON = [
            "kind": "ConversionReview", "apiVersion": review["apiVersion"] ?? "",
            "response": [
                "uid": question["uid"] ?? "", "result": result, "convertedObjects": .array(converted)
            ]
        ]
        response.send(status: 200, headers: [], body: ByteBuffer(bytes: answer.serialized()))
    }

    private static func parsed(_ body: ByteBuffer) -> JSON? {
        do { return try JSON.parse(Array(body.readableBytesView)) } catch { return nil }
    }

    static func convert(_ object: JSON, to version: String) -> JSON {
        var object = object
        object["apiVersion"] = .string(version)
        object["metadata", "labels", "converted"] = "yes"
        object["metadata", "generation"] = 99
        if version.hasSuffix("/v2"), let both = object["spec", "hostPort"]?.string {
            let parts = both.split(separator: ":").map(String.init)
            object["spec"] = ["host": .string(parts[0]), "port": .string(parts[1]), "unknown": 1]
        } else if version.hasSuffix("/v1"), let host = object["spec", "host"]?.string {
            object["spec"] = ["hostPort": .string("\(host):\(object["spec", "port"]?.string ?? "")")]
        }
        return object
    }
}

@Suite(.serialized) struct ConversionTests {
    private static let first = "/apis/example.com/v1/namespaces/default/widgets"
    private static let second = "/apis/example.com/v2/namespaces/default/widgets"

    private static func schema(_ names: [String]) -> JSON {
        let members = names.map { JSONObject.Member(key: $0, value: ["type": "string"]) }
        return [
            "openAPIV3Schema": [
                "type": "object",
                "properties": ["spec": ["type": "object", "properties": .object(JSONObject(uniqueMembers: members))]]
            ]
        ]
    }

    private static func versions(stored: String) -> JSON {
        [("v1", ["hostPort"]), ("v2", ["host", "port"])].map { name, fields -> JSON in
            [
                "name": .string(name), "served": true, "storage": .bool(name == stored), "schema": schema(fields),
                "selectableFields": [["jsonPath": .string(".spec.\(fields[0])")]]
            ]
        }.asJSON
    }

    private static func define(_ server: TestServer, port: Int) async throws {
        var definition = CustomResourceTests.definition(["type": "object"])
        definition["spec", "versions"] = versions(stored: "v1")
        let authority = Data(server.authority.certificatePEM.utf8).base64EncodedString()
        definition["spec", "conversion"] = [
            "strategy": "Webhook",
            "webhook": [
                "clientConfig": [
                    "url": .string("https://127.0.0.1:\(port)/convert"), "caBundle": .string(authority)
                ], "conversionReviewVersions": ["v2", "v1"]
            ]
        ]
        try await CustomResourceTests.define(server, definition)
    }

    private static func widget(_ version: Int, _ name: String, _ spec: JSON) -> JSON {
        var widget = CustomResourceTests.widget(name, spec)
        widget["apiVersion"] = .string("example.com/v\(version)")
        return widget
    }

    @Test func `a watch gets the events that wait for the webhook when its definition is deleted`() async throws {
        let server = try await TestServer()
        let loops = server.startLoops()
        let hook = HostPortWebhook()
        let (http, port) = try await server.startKubelet(hook)
        try await Self.define(server, port: port)
        let made = try server.json("POST", Self.first, body: Self.widget(1, "a", ["hostPort": "x:1"])).body
        hook.hold()
        let watch = try server.watch(Self.second + "?watch=1&resourceVersion=\(made.resourceVersion)")
        #expect(try server.curl("DELETE", Self.first + "/a").status == 200)
        try await eventually("the webhook is called") { hook.isHoldingCall }
        #expect(try server.curl("DELETE", CustomResourceTests.definitions + "/widgets.example.com").status == 200)
        try await eventually("the kind is gone") { try server.curl("GET", Self.first).status == 404 }
        hook.release()
        try await watch.waitForEnd()
        let events = try await watch.events { !$0.isEmpty }
        #expect(events.count == 1 && events[0]["type"] == "DELETED", "\(events)")
        loops.stop()
        await http.stop(grace: .zero)
        await server.stop()
    }

    @Test func `reads, writes, watches and lists work in each version`() async throws {
        let server = try await TestServer()
        let loops = server.startLoops()
        let hook = HostPortWebhook()
        let (http, port) = try await server.startKubelet(hook)
        try await Self.define(server, port: port)
        let made = try server.json("POST", Self.first, body: Self.widget(1, "a", ["hostPort": "x:1"]))
        #expect(made.status == 201, "\(made.body)")
        #expect(hook.sizes == [])
        let seen = try server.json("GET", Self.second + "/a").body
        #expect(seen.apiVersion == "example.com/v2" && seen["spec"] == ["host": "x", "port": "1"], "\(seen)")
        #expect(seen.labels == ["converted": "yes"] && seen.generation == 1 && seen.uid == made.body.uid)
        _ = try server.json("GET", Self.second + "/a")
        #expect(hook.sizes == [1], "an object is converted once")
        let watch = try server.watch(Self.second + "?watch=1")
        let chosenWatch = try server.watch(Self.second + "?watch=1&fieldSelector=spec.host%3Dx")
        let posted = try server.json("POST", Self.second, body: Self.widget(2, "b", ["host": "y", "port": "2"]))
        #expect(posted.status == 201 && posted.body["spec"] == ["host": "y", "port": "2"], "\(posted.body)")
        #expect(try server.json("GET", Self.first + "/b").body["spec"] == ["hostPort": "y:2"])
        let patched = try server.json(
            "PATCH", Self.second + "/a", body: ["spec": ["port": "7"]], contentType: "application/merge-patch+json")
        #expect(patched.status == 200 && patched.body["spec"] == ["host": "x", "port": "7"], "\(patched.body)")
        #expect(try server.json("GET", Self.first + "/a").body["spec"] == ["hostPort": "x:7"])
        let applied = try server.json(
            "PATCH", Self.second + "/a?fieldManager=m&force=true", body: Self.widget(2, "a", ["port": "8"]),
            contentType: "application/apply-patch+yaml")
        #expect(applied.status == 200 && applied.body["spec"] == ["host": "x", "port": "8"], "\(applied.body)")
        let events = try await watch.events { $0.count { $0["type"] != "BOOKMARK" } >= 4 }
            .filter { $0["type"] != "BOOKMARK" }
        #expect(events.map { $0["type"]?.string } == ["ADDED", "ADDED", "MODIFIED", "MODIFIED"])
        #expect(events.map { $0["object", "spec", "port"]?.string } == ["1", "2", "7", "8"], "\(events)")
        watch.end()
        let moved = try server.json(
            "PATCH", Self.first + "/a", body: ["spec": ["hostPort": "w:8"]], contentType: "application/merge-patch+json"
        )
        #expect(moved.status == 200)
        let chosenEvents = try await chosenWatch.events { $0.contains { $0["type"] == "DELETED" } }
            .filter { $0["type"] != "BOOKMARK" }
        #expect(chosenEvents.map { $0["type"]?.string } == ["ADDED", "MODIFIED", "MODIFIED", "DELETED"])
        chosenWatch.end()
        try CustomResourceTests.change(server, ["spec": ["versions": Self.versions(stored: "v2")]])
        _ = try server.json("POST", Self.first, body: Self.widget(1, "c", ["hostPort": "z:3"]))
        for (path, field, wanted) in [
            (Self.first, "hostPort", ["w:8", "y:2", "z:3"]), (Self.second, "port", ["8", "2", "3"])
        ] {
            let list = try server.json("GET", path).body["items"]?.elements ?? []
            #expect(list.map { $0["spec"]?[field]?.string } == wanted, "\(list)")
            let page = try server.json("GET", path + "?limit=2").body
            #expect(page["items"]?.elements.count == 2 && page["metadata", "remainingItemCount"] == 1)
        }
        let chosen = try server.json("GET", Self.first + "?labelSelector=converted%3Dyes&limit=1").body
        #expect(chosen["items"]?.elements.map(\.name) == ["a"], "\(chosen)")
        #expect(chosen["metadata", "continue"]?.string?.isEmpty == false, "\(chosen)")
        #expect(try server.json("DELETE", Self.second).status == 200)
        #expect(try server.json("GET", Self.first).body["items"] == [])
        loops.stop()
        await http.stop(grace: .zero)
        await server.stop()
    }

    @Test func `an established definition gets no invalid authorities, and may keep those that it has`() async throws {
        let server = try await TestServer()
        let loops = server.startLoops()
        try await Self.define(server, port: 1)
        func update(_ bundle: String, _ path: String = "/convert") throws -> (status: Int, body: JSON) {
            let client: JSON = ["url": .string("https://127.0.0.1:1\(path)"), "caBundle": .string(bundle)]
            return try server.json(
                "PATCH", CustomResourceTests.definitions + "/widgets.example.com",
                body: ["spec": ["conversion": ["webhook": ["clientConfig": client]]]],
                contentType: "application/merge-patch+json")
        }
        let certificate = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
        for (text, problem) in [
            ("\n", "unable to parse bytes as PEM block"),
            (certificate, "failed to parse certificate: x509: malformed certificate"),
            (certificate.replacing("CERTIFICATE", with: "KEY"), "no valid certificate authority data seen")
        ] {
            let bundle = Base64.encode(text.utf8)
            let refused = try update(bundle)
            #expect(refused.status == 422, "\(refused.body)")
            let cause = refused.body["details", "causes"]?[0]
            #expect(cause?["field"] == "spec.conversion.webhookClientConfig.caBundle")
            #expect(
                cause?["message"]?.string
                    == "Invalid value: \"\(bundle)\": unable to load root certificates: \(problem)")
        }
        #expect(try update(Base64.encode(server.authority.certificatePEM.utf8), "/other").status == 200)
        loops.stop()
        await server.stop()
    }

    @Test func `a webhook that misbehaves fails reads of the other version, and neither deletions nor other reads`()
        async throws
    {
        let server = try await TestServer()
        let loops = server.startLoops()
        let hook = HostPortWebhook()
        let (http, port) = try await server.startKubelet(hook)
        try await Self.define(server, port: port)
        _ = try server.json("POST", Self.first, body: Self.widget(1, "a", ["hostPort": "x:1"]))
        let start = "conversion webhook for example.com/v1, Kind=Widget "
        for (mode, text) in [
            (HostPortWebhook.Mode.refusing, "failed: no such host"),
            (.renaming, "returned invalid object: must have the same name: a != other"),
            (.short, "returned 0 objects, expected 1"),
            (
                .garbage,
                "failed: couldn't get version/kind; json parse error: unexpected end of JSON input"
            )
        ] {
            hook.mode = mode
            for path in [Self.second + "/a", Self.second] {
                let refused = try server.json("GET", path)
                #expect(refused.status == 500 && refused.body["message"]?.string == start + text, "\(refused.body)")
            }
        }
        let write = try server.json("POST", Self.second, body: Self.widget(2, "b", ["host": "y", "port": "2"]))
        #expect(write.status == 500, "\(write.body)")
        #expect(try server.json("GET", Self.first).body["items"]?.elements.map(\.name) == ["a"])
        let watch = try server.watch(Self.second + "?watch=1&resourceVersion=\(write.body.resourceVersion)")
        let failed = try await watch.events { !$0.isEmpty }
        #expect(failed.first?["type"] == nil && failed.first?["code"] == 500, "\(failed)")
        await http.stop(grace: .zero)
        let finalizer: JSON = ["metadata": ["finalizers": ["example.com/hold"]]]
        let held = try server.json(
            "PATCH", Self.first + "/a", body: finalizer, contentType: "application/merge-patch+json")
        #expect(held.status == 200)
        let marked = try server.json("DELETE", Self.second + "/a")
        #expect(marked.status == 200 && marked.body["status"] == "Success", "\(marked.body)")
        #expect(try server.json("GET", Self.first + "/a").body["spec"] == ["hostPort": "x:1"])
        #expect(try server.json("DELETE", CustomResourceTests.definitions + "/widgets.example.com").status == 200)
        let free: JSON = ["metadata": ["finalizers": nil]]
        _ = try server.json("PATCH", Self.first + "/a", body: free, contentType: "application/merge-patch+json")
        try await eventually("the definition is gone") {
            try server.curl("GET", CustomResourceTests.definitions + "/widgets.example.com").status == 404
        }
        loops.stop()
        await server.stop()
    }

    @Test func `a list is converted in calls of 500 objects, and once`() async throws {
        let server = try await TestServer()
        let loops = server.startLoops()
        let hook = HostPortWebhook()
        let (http, port) = try await server.startKubelet(hook)
        try await Self.define(server, port: port)
        let resource = GroupVersionResource("example.com", "v1", "widgets")
        for index in 0..<1200 {
            let widget = Self.widget(1, "w\(index)", ["hostPort": .string("x:\(index)")])
            _ = try await server.client.create(resource, namespace: "default", widget)
        }
        for _ in 0..<2 {
            let list = try server.json("GET", Self.second).body["items"]?.elements ?? []
            #expect(list.count == 1200 && list.allSatisfy { $0["spec", "host"] == "x" })
            #expect(hook.sizes == [500, 500, 200])
        }
        loops.stop()
        await http.stop(grace: .zero)
        await server.stop()
    }
}

extension [JSON] {
    fileprivate var asJSON: JSON { .array(self) }
}
