// Requests that add-ons and Kubernetes' own test suites send, and that kubectl does not.
import API
import Controllers
import TestSupport
import Testing

@Suite(.serialized) struct AddOnTests {
    private typealias Custom = CustomResourceTests
    private let maps = "/api/v1/namespaces/default/configmaps"

    private func withServer(_ body: (TestServer) async throws -> Void) async throws {
        let server = try await TestServer()
        let loops = server.startLoops()
        do { try await body(server) } catch { Issue.record(error) }
        loops.stop()
        await server.stop()
    }

    private func definition(spec: JSON, group: String = "example.com") -> JSON {
        Custom.definition(["type": "object", "properties": ["spec": spec]], group: group)
    }

    @Test func `a protobuf body without a kind is of the kind that its URL names`() async throws {
        try await withServer { server throws in
            let body = "k8s\0\n\u{4}\n\0\u{12}\0\u{12}\u{5}\n\u{3}\n\u{1}x"
            let made = try server.curl("POST", maps, body: body, contentType: "application/vnd.kubernetes.protobuf")
            #expect(made.status == 201, "\(made.body)")
            #expect(try server.json("GET", "\(maps)/x").body.kind == "ConfigMap")
        }
    }

    @Test func `a policy for all resources does not see token and access reviews`() async throws {
        try await withServer { server throws in
            let rule: JSON = ["apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE"], "resources": ["*"]]
            let objects: [(String, JSON)] = [
                ("ies", ["matchConstraints": ["resourceRules": [rule]], "validations": [["expression": "false"]]]),
                ("ybindings", ["policyName": "none", "validationActions": ["Deny"]])
            ]
            for (ending, spec) in objects {
                let path = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolic\(ending)"
                #expect(try server.json("POST", path, body: ["metadata": ["name": "none"], "spec": spec]).status == 201)
            }
            #expect(try server.json("POST", maps, body: ["metadata": ["name": "a"]]).status == 422)
            let token: JSON = ["spec": ["token": "x"]]
            #expect(try server.json("POST", "/apis/authentication.k8s.io/v1/tokenreviews", body: token).status == 201)
            let access: JSON = ["spec": ["user": "a", "nonResourceAttributes": ["path": "/", "verb": "get"]]]
            let reviews = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
            #expect(try server.json("POST", reviews, body: access).status == 201)
        }
    }

    @Test func `custom groups are in the order of their names, whatever their resources are called`() async throws {
        try await withServer { server throws in
            var archives = definition(spec: ["type": "object"], group: "zz.example")
            archives["metadata", "name"] = "archives.zz.example"
            archives["spec", "names"] = ["plural": "archives", "kind": "Archive", "listKind": "Shelf"]
            try await Custom.define(server, archives)
            try await Custom.define(server, definition(spec: ["type": "object"], group: "aa.example"))
            let groups = try server.json("GET", "/apis").body["groups"]?.elements.compactMap { $0["name"]?.string }
            #expect(groups?.filter { $0.hasSuffix(".example") } == ["aa.example", "zz.example"])
            #expect(try server.json("GET", "/apis/zz.example/v1/archives").body.kind == "Shelf")
        }
    }

    @Test(arguments: ["application/json", "application/yaml"])
    func `a list of custom resources names the kind of each item, and has a continue token`(type: String) async throws {
        try await withServer { server throws in
            try await Custom.define(server, definition(spec: ["type": "object"]))
            #expect(try server.json("POST", Custom.objects, body: Custom.widget("a", [:])).status == 201)
            let text = try server.curl("GET", Custom.objects, headers: ["accept: \(type)"]).body
            let list = try YAML.parse(Array(text.utf8))
            #expect(list["items"]?.elements.map { "\($0.apiVersion) \($0.kind)" } == ["example.com/v1 Widget"])
            #expect(list["metadata", "continue"] == "")
        }
    }

    @Test func `an embedded resource with metadata of the wrong type is refused`() async throws {
        try await withServer { server throws in
            let embedded: JSON = [
                "type": "object", "x-kubernetes-embedded-resource": true, "x-kubernetes-preserve-unknown-fields": true
            ]
            try await Custom.define(server, definition(spec: embedded))
            func status(_ metadata: JSON, version: JSON = "v1") throws -> Int {
                let widget = Custom.widget("a", ["kind": "Pod", "apiVersion": version, "metadata": metadata])
                return try server.json("POST", Custom.objects + "?dryRun=All", body: widget).status
            }
            #expect(try status(["labels": ["version": "1"], "creationTimestamp": nil]) == 201)
            let wrong: [JSON] = [["labels": ["a": 1]], ["annotations": ["a": true]], ["name": 7], ["finalizers": "a"]]
            for metadata in wrong { #expect(try status(metadata) == 422, "\(metadata)") }
            #expect(try status([:], version: "a/b/c") == 422)
        }
    }

    @Test func `a rule may compare with a dotted type name, and a column may have an empty index`() async throws {
        try await withServer { server throws in
            let text: JSON = [
                "type": "string", "maxLength": 40, "x-kubernetes-validations": [["rule": "type(ip(self)) == net.IP"]]
            ]
            let list: JSON = ["type": "array", "maxItems": 2, "items": text]
            let column: JSON = ["name": "First", "type": "string", "jsonPath": ".spec[]"]
            try await Custom.define(
                server,
                Custom.definition(
                    ["type": "object", "properties": ["spec": list]], version: ["additionalPrinterColumns": [column]]))
            #expect(try server.json("POST", Custom.objects, body: Custom.widget("a", ["192.0.2.7"])).status == 201)
            let accept = "accept: application/json;as=Table;v=v1;g=meta.k8s.io"
            let table = try server.curl("GET", Custom.objects + "?includeObject=None", headers: [accept])
            #expect(table.body.contains("192.0.2.7"))
        }
    }

    @Test func `a field manager that is given another's name replaces it`() async throws {
        try await withServer { server throws in
            for name in ["one", "two"] {
                var map: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": "a"]]
                map["data", name] = "x"
                _ = try server.json(
                    "PATCH", "\(maps)/a?fieldManager=\(name)", body: map, contentType: "application/apply-patch+yaml")
            }
            let rename: JSON = [["op": "replace", "path": "/metadata/managedFields/1/manager", "value": "one"]]
            let map = try server.json("PATCH", "\(maps)/a", body: rename, contentType: "application/json-patch+json")
            #expect(map.body["metadata", "managedFields"]?.elements.map { $0["manager"] } == ["one"])
        }
    }
}
