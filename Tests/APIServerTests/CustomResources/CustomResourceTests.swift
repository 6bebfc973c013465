// Kinds that come at run time, as their authors and users meet them: through HTTP and kubectl.
import API
import Controllers
import Foundation
import TestSupport
import Testing

@Suite(.serialized) struct CustomResourceTests {
    static let definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
    static let objects = "/apis/example.com/v1/namespaces/default/widgets"

    static func definition(_ schema: JSON, version more: JSON = [:], group: String = "example.com") -> JSON {
        var version: JSON = ["name": "v1", "served": true, "storage": true, "schema": ["openAPIV3Schema": schema]]
        for member in more.object ?? [:] { version[member.key] = member.value }
        return [
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": ["name": .string("widgets.\(group)")],
            "spec": [
                "group": .string(group), "scope": "Namespaced",
                "names": ["plural": "widgets", "kind": "Widget", "shortNames": ["wd"]], "versions": [version]
            ]
        ]
    }

    static func widget(_ name: String, _ spec: JSON) -> JSON {
        ["apiVersion": "example.com/v1", "kind": "Widget", "metadata": ["name": .string(name)], "spec": spec]
    }

    static let plain: JSON = [
        "type": "object",
        "properties": [
            "spec": [
                "type": "object", "description": "What the widget shall be.",
                "properties": [
                    "size": ["type": "integer", "default": 3, "maximum": 9, "description": "In millimetres."],
                    "color": ["type": "string"]
                ]
            ], "status": ["type": "object", "properties": ["phase": ["type": "string"]]]
        ]
    ]

    /// Creates the definition and waits until it is served.
    static func define(_ server: TestServer, _ definition: JSON) async throws {
        let made = try server.json("POST", definitions, body: definition)
        #expect(made.status == 201, "\(made.body)")
        try await eventually("the definition is established") {
            let found = try server.json("GET", "\(definitions)/\(definition.name)").body
            return found["status", "conditions"]?.elements.contains {
                $0["type"] == "Established" && $0["status"] == "True"
            } ?? false
        }
    }

    /// A change of a definition, over whatever the loops write meanwhile.
    static func change(_ server: TestServer, _ patch: JSON) throws {
        let changed = try server.json(
            "PATCH", definitions + "/widgets.example.com", body: patch, contentType: "application/merge-patch+json")
        #expect(changed.status == 200, "\(changed.body)")
    }

    @Test func `every body of a custom resource must name its kind and version`() async throws {
        let server = try await TestServer()
        let loops = server.startLoops()
        try await Self.define(server, Self.definition(Self.plain, version: ["subresources": ["status": [:]]]))
        let made = try server.json("POST", Self.objects, body: Self.widget("a", [:])).body
        for (field, words) in [("kind", "Object 'Kind' is missing"), ("apiVersion", "API version in the data ()")] {
            var body = made
            body[field] = nil
            for (method, path) in [("POST", ""), ("PUT", "/a"), ("PUT", "/a/status")] {
                let answer = try server.json(method, Self.objects + path, body: body)
                #expect(answer.status == 400 && answer.body["message"]?.string?.contains(words) == true, "\(path)")
            }
        }
        loops.stop()
        await server.stop()
    }

    @Test func `an object that is older than its definition gets new defaults and loses fields on read`() async throws {
        let server = try await TestServer()
        let loops = server.startLoops()
        try await Self.define(server, Self.definition(Self.plain))
        let made = try server.json("POST", Self.objects, body: Self.widget("a", ["color": "red"])).body
        #expect(made["spec"] == ["color": "red", "size": 3])
        let watch = try server.watch(Self.objects + "?watch=1&resourceVersion=\(made.resourceVersion)")
        _ = try server.json("POST", Self.objects, body: Self.widget("b", [:]))
        // The watch runs before the definition changes.
        #expect(try await watch.events { !$0.isEmpty }.count == 1)
        var newer = Self.plain
        newer["properties"]?["spec"]?["properties"] = [
            "size": ["type": "integer"], "weight": ["type": "integer", "default": 7]
        ]
        let version: JSON = ["name": "v1", "served": true, "storage": true, "schema": ["openAPIV3Schema": newer]]
        try Self.change(server, ["spec": ["versions": [version]]])
        try await watch.waitForEnd()
        #expect(try server.json("GET", Self.objects + "/a").body["spec"] == ["size": 3, "weight": 7])
        let list = try server.json("GET", Self.objects).body
        #expect(list["items"]?[0]?["spec"] == ["size": 3, "weight": 7])
        let patched = try server.json(
            "PATCH", Self.objects + "/a", body: ["spec": ["size": 4]], contentType: "application/merge-patch+json")
        #expect(patched.body["spec"] == ["size": 4, "weight": 7], "\(patched.body)")
        loops.stop()
        await server.stop()
    }

    @Test func `an update may keep values that break a rule newer than the object`() async throws {
        let server = try await TestServer()
        let loops = server.startLoops()
        let text: JSON = ["type": "string"]
        func schema(_ color: JSON) -> JSON {
            let fields: JSON = ["color": color, "colors": ["type": "array", "items": color], "note": text]
            return ["type": "object", "properties": ["spec": ["type": "object", "properties": fields]]]
        }
        try await Self.define(server, Self.definition(schema(text)))
        let old = Self.widget("a", ["color": "red", "colors": ["red"]])
        #expect(try server.json("POST", Self.objects, body: old).status == 201)
        let ruled: JSON = ["type": "string", "maxLength": 9, "x-kubernetes-validations": [["rule": "self == 'blue'"]]]
        let version: JSON = [
            "name": "v1", "served": true, "storage": true, "schema": ["openAPIV3Schema": schema(ruled)]
        ]
        try Self.change(server, ["spec": ["versions": [version]]])
        try await eventually("the rule holds") {
            try server.json("POST", Self.objects + "?dryRun=All", body: Self.widget("b", ["color": "red"])).status
                == 422
        }
        func status(_ spec: JSON) throws -> Int {
            try server.json(
                "PATCH", Self.objects + "/a", body: ["spec": spec], contentType: "application/merge-patch+json"
            ).status
        }
        #expect(try status(["note": "kept"]) == 200)
        #expect(try status(["color": "green"]) == 422)
        // Elements of a list without keys cannot be matched with old ones.
        #expect(try status(["colors": ["red", "blue"]]) == 422)
        #expect(try status(["color": "blue", "colors": ["blue"]]) == 200)
        loops.stop()
        await server.stop()
    }

    @Test func `a deletion of the definition removes all objects first, and what they own`() async throws {
        let server = try await TestServer()
        let loops = server.startLoops()
        try await Self.define(server, Self.definition(Self.plain))
        let owner = try server.json("POST", Self.objects, body: Self.widget("a", [:])).body
        let held = try server.json("POST", Self.objects, body: Self.widget("b", [:])).body
        #expect(!held.uid.isEmpty)
        let reference: JSON = [
            "apiVersion": "example.com/v1", "kind": "Widget", "name": "a", "uid": .string(owner.uid)
        ]
        let owned: JSON = ["metadata": ["name": "owned", "ownerReferences": [reference]]]
        #expect(try server.json("POST", "/api/v1/namespaces/default/configmaps", body: owned).status == 201)
        // Without a domain too: kinds of others have finalizers that Kubernetes does not know.
        try Self.finalizers(server, ["example.com/hold", "hold"])
        #expect(try server.json("DELETE", Self.definitions + "/widgets.example.com").status == 200)
        try await eventually("only the held object is left") {
            try server.json("GET", Self.objects).body["items"]?.elements.map(\.name) == ["b"]
        }
        let late = try server.json("POST", Self.objects, body: Self.widget("c", [:]))
        #expect(late.status == 403, "\(late.body)")
        try Self.finalizers(server, [])
        try await eventually("the definition is gone") {
            try server.curl("GET", Self.definitions + "/widgets.example.com").status == 404
        }
        #expect(try server.curl("GET", Self.objects).status == 404)
        try await eventually("what it owned is gone") {
            try server.curl("GET", "/api/v1/namespaces/default/configmaps/owned").status == 404
        }
        loops.stop()
        await server.stop()
    }

    private static func finalizers(_ server: TestServer, _ names: JSON) throws {
        let patch: JSON = ["metadata": ["finalizers": names]]
        let path = objects + "/b"
        #expect(
            try server.json("PATCH", path, body: patch, contentType: "application/merge-patch+json").status == 200)
    }

    @Test(.enabled(if: Shell.has("kubectl"), "needs kubectl"))
    func `kubectl gets, explains, applies and scales a custom resource`() async throws {
        let server = try await TestServer()
        let loops = server.startLoops()
        var schema = Self.plain
        schema["properties"]?["spec"]?["properties"]?["replicas"] = ["type": "integer"]
        schema["properties"]?["status"]?["properties"]?["replicas"] = ["type": "integer"]
        let scale: JSON = ["specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas"]
        let column: JSON = ["name": "Size", "type": "integer", "jsonPath": ".spec.size"]
        try await Self.define(
            server,
            Self.definition(
                schema,
                version: [
                    "subresources": ["status": [:], "scale": scale], "additionalPrinterColumns": [column],
                    "selectableFields": [["jsonPath": ".spec.color"]]
                ]))
        let file = server.directory + "/widget.yaml"
        let manifest = Self.widget("a", ["color": "red", "replicas": 1]).text
        try manifest.write(toFile: file, atomically: true, encoding: .utf8)
        for extra in [[], ["--server-side", "--force-conflicts"]] as [[String]] {
            let ran = try TestServer.run(
                "kubectl", ["--kubeconfig", server.directory + "/kubeconfig", "apply", "-f", file] + extra)
            #expect(ran.code == 0, "\(ran.err)")
        }
        let shown = try server.kubectl("get", "wd")
        #expect(
            shown.out.split(separator: "\n").map { $0.split(separator: " ").map(String.init) } == [
                ["NAME", "SIZE"], ["a", "3"]
            ], "\(shown)")
        #expect(try server.kubectl("explain", "widget.spec.size").out.contains("In millimetres."))
        #expect(try server.kubectl("scale", "widget/a", "--replicas=5").code == 0)
        #expect(try server.json("GET", Self.objects + "/a").body["spec", "replicas"] == 5)
        #expect(
            try server.kubectl("get", "widgets", "--field-selector", "spec.color=red", "-o", "name").out.contains("/a"))
        #expect(try server.kubectl("get", "widgets", "--field-selector", "spec.color=blue", "-o", "name").out.isEmpty)
        loops.stop()
        await server.stop()
    }

    @Test func `without a webhook all versions show the same objects`() async throws {
        let server = try await TestServer()
        let loops = server.startLoops()
        var definition = Self.definition(Self.plain)
        let second: JSON = [
            "name": "v2", "served": true, "storage": false, "deprecated": true,
            "schema": ["openAPIV3Schema": ["type": "object", "x-kubernetes-preserve-unknown-fields": true]]
        ]
        definition["spec", "versions"] = .array((definition["spec", "versions"]?.elements ?? []) + [second])
        try await Self.define(server, definition)
        #expect(try server.json("POST", Self.objects, body: Self.widget("a", ["color": "red"])).status == 201)
        let other = "/apis/example.com/v2/namespaces/default/widgets/a"
        let seen = try server.json("GET", other).body
        #expect(seen.apiVersion == "example.com/v2" && seen["spec"] == ["color": "red", "size": 3], "\(seen)")
        loops.stop()
        await server.stop()
    }
}

extension CustomResourceTests {
    @Test(.enabled(if: Shell.has("kubectl"), "needs kubectl"))
    func `OpenAPI v2 shows the fields, and leaves open what the definition leaves open`() async throws {
        let server = try await TestServer()
        let loops = server.startLoops()
        var schema = Self.plain
        schema["properties"]?["open"] = [
            "type": "object", "x-kubernetes-preserve-unknown-fields": true, "properties": ["a": ["type": "string"]]
        ]
        schema["properties"]?["port"] = [
            "anyOf": [["type": "integer"], ["type": "string"]], "x-kubernetes-int-or-string": true
        ]
        schema["properties"]?["spec"]?["properties"]?["default"] = ["type": "string", "nullable": true]
        schema["properties"]?["spec"]?["required"] = ["color", "default"]
        try await Self.define(server, Self.definition(schema))
        let name = "com.example.v1.Widget"
        let shown = try server.json("GET", "/openapi/v2").body["definitions"]?[name]
        let properties = try #require(shown?["properties"])
        #expect(properties["spec"]?["properties"]?["size"] == Self.plain["properties"]?["spec"]?["properties"]?["size"])
        #expect(properties["spec"]?["properties"]?["default"] == [:])
        #expect(properties["spec"]?["required"] == ["color"])
        #expect(properties["open"] == ["x-kubernetes-preserve-unknown-fields": true])
        #expect(properties["port"] == ["x-kubernetes-int-or-string": true])
        #expect(properties["metadata"]?["$ref"] == "#/definitions/io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta")
        let explained = try server.kubectl("explain", "widget.metadata").out
        #expect(explained.contains("Standard object's metadata"), "\(explained)")
        try Self.change(server, ["spec": ["names": ["shortNames": ["wg"]]]])
        let open: JSON = ["type": "object", "x-kubernetes-preserve-unknown-fields": true]
        let version: JSON = ["name": "v1", "served": true, "storage": true, "schema": ["openAPIV3Schema": open]]
        try Self.change(server, ["spec": ["versions": [version]]])
        let bare = try server.json("GET", "/openapi/v2").body["definitions"]?[name]
        #expect(bare?["type"] == "object" && bare?["properties"] == nil, "\(bare?.text ?? "")")
        loops.stop()
        await server.stop()
    }
}
