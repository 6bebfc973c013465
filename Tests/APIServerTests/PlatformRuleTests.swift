// Defaults, refusals and warnings of the kinds outside the core and workload groups, as kube-apiserver has them.
import API
import APIServer
import Foundation
import Testing

struct PlatformRuleTests {
    private let networking = "/apis/networking.k8s.io/v1/namespaces/default"
    private let merge = "application/merge-patch+json"

    private func withServer(_ body: (TestServer) throws -> Void) async throws {
        let server = try await TestServer()
        do { try body(server) } catch { Issue.record(error) }
        await server.stop()
    }

    /// Creates an object with each case's text in the place of `@`, and looks for the words in the whole response.
    private func expect(_ path: String, _ template: String, _ cases: [(text: String, words: String)]) async throws {
        try await withServer { server in
            for (text, words) in cases {
                let body: String = template.replacing("@", with: text)
                let answer = try server.curl("POST", "\(path)?dryRun=All", body: body, more: ["-i"])
                #expect(words.isEmpty ? answer.status == 201 : answer.body.contains(words), "\(text): \(answer.body)")
            }
        }
    }

    @Test func `a network policy needs a protocol that is not empty, and warns about unusual ranges`() async throws {
        try await expect(
            "\(networking)/networkpolicies", #"{"metadata":{"name":"a"},"spec":{"egress":[{@}]}}"#,
            [
                (#""ports":[{}]"#, ""), (#""ports":[{"protocol":""}]"#, "Unsupported value"),
                (#""to":[{"ipBlock":{"cidr":"2001:DB8::/64"}}]"#, "spec.egress[0].to[0].ipBlock.cidr: IPv6 CIDR")
            ])
    }

    @Test func `deprecated labels of nodes and a driver's tokens in attributes get warnings`() async throws {
        let (label, storage) = (#""beta.kubernetes.io/os""#, "/apis/storage.k8s.io/v1")
        let term: String = #"{"matchLabelExpressions":[{"key":\#(label),"values":["a"]}]}"#
        let cases: [(path: String, text: String, words: String)] = [
            (
                "/apis/node.k8s.io/v1/runtimeclasses", #""handler":"a","scheduling":{"nodeSelector":{\#(label):"a"}}"#,
                "scheduling.nodeSelector: deprecated"
            ),
            (
                "\(storage)/storageclasses",
                #""provisioner":"a","allowedTopologies":[\#(term)]"#, "matchLabelExpressions[0].key: deprecated"
            ),
            (
                "\(storage)/namespaces/default/csistoragecapacities",
                #""storageClassName":"a","nodeTopology":{"matchLabels":{\#(label):"a"}}"#, "/os: deprecated"
            ),
            ("\(storage)/csidrivers", #""spec":{"tokenRequests":[{"audience":"a"}]}"#, "TokenInSecrets is unset")
        ]
        for (path, text, words) in cases { try await expect(path, #"{"metadata":{"name":"a"},@}"#, [(text, words)]) }
    }

    @Test func `a generateName must suit the spec of an APIService and of a trust bundle`() async throws {
        try await expect(
            "/apis/apiregistration.k8s.io/v1/apiservices",
            #"""
            {"metadata":{@"name":"v1.a.io"},
            "spec":{"group":"a.io","version":"v1","groupPriorityMinimum":1,"versionPriority":1}}
            """#, [("", ""), (#""generateName":"a","#, "metadata.generateName")])
        try await expect(
            "/apis/certificates.k8s.io/v1beta1/clustertrustbundles", #"{"metadata":{"name":"a","generateName":"@"}}"#,
            [("A", "metadata.generateName")])
    }

    private let definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"

    private func definition(schema: String = "", version: String = "", spec: String = "") -> String {
        #"""
        {"metadata":{"name":"as.a.io"},"spec":{\#(spec)"group":"a.io","scope":"Cluster",
        "names":{"plural":"as","kind":"A"},"versions":[{\#(version)"name":"v1","storage":true,
        "schema":{"openAPIV3Schema":{\#(schema)"type":"object"}}}]}}
        """#
    }

    @Test func `a definition's defaults, rules and formats are checked against their schemas`() async throws {
        let (open, rules) = (#""x-kubernetes-preserve-unknown-fields":true"#, #""x-kubernetes-validations""#)
        let embedded: String = #""type":"object","x-kubernetes-embedded-resource":true,\#(open)"#
        try await expect(
            definitions, definition(schema: #""properties":{"a":{@}},"#),
            [
                (#""type":"string","format":"a""#, "unrecognized format"),
                (#""type":"integer","default":1,\#(rules):[{"rule":"self == 1"}]"#, ""),
                (#""type":"integer","default":2,\#(rules):[{"rule":"self == 1"}]"#, "failed rule"),
                (#"\#(open),\#(rules):[{"rule":"true"}]"#, "failed to construct type information"),
                (#"\#(embedded),\#(rules):[{"rule":"self.kind == 'A'"}]"#, ""),
                (#"\#(embedded),"default":{}"#, "default.kind")
            ])
        try await expect(definitions, definition(schema: "@"), [(#""default":{},"#, "default.apiVersion")])
    }

    @Test func `a selectable field begins with a dot, and may lie in a map`() async throws {
        let schema: String = #""properties":{"a":{"type":"object","additionalProperties":{"type":"string"}}},"#
        try await expect(
            definitions, definition(schema: schema, version: #""selectableFields":[{"jsonPath":"@"}],"#),
            [(".a.b", ""), ("a.b", "is an invalid path")])
    }

    @Test func `a definition loses an empty conversion webhook`() async throws {
        try await withServer { server in
            for webhook in ["{}", #"{"conversionReviewVersions":[]}"#] {
                let body = try JSON.parse(definition(spec: #""conversion":{"strategy":"None","webhook":\#(webhook)},"#))
                let made = try server.json("POST", "\(definitions)?dryRun=All", body: body).body
                #expect(made["spec", "conversion"] == ["strategy": "None"])
            }
        }
    }

    @Test func `an update that repeats a device's taints moves no ownership`() async throws {
        try await withServer { server in
            let slices = "/apis/resource.k8s.io/v1/resourceslices"
            let slice = try JSON.parse(
                #"""
                {"metadata":{"name":"a"},"spec":{"driver":"a.io","nodeName":"a","devices":[{"name":"a",
                "taints":[{"key":"a","effect":"NoSchedule"}]}],"pool":{"name":"a","resourceSliceCount":1}}}
                """#)
            let made = try server.json("POST", "\(slices)?fieldManager=one", body: slice).body
            let again = try server.json("PUT", "\(slices)/a?fieldManager=two", body: slice).body
            let managers: [JSON] = again["metadata", "managedFields"]?.elements ?? []
            // The taint gets another time if a new second has begun, and that is a change.
            #expect(made.name == "a" && managers.count == (again["spec"] == made["spec"] ? 1 : 2))
        }
    }

    @Test func `the status of an Ingress warns about an unusual address only if it is accepted`() async throws {
        try await withServer { server in
            let backend: JSON = ["service": ["name": "a", "port": ["number": 80]]]
            let ingress: JSON = ["metadata": ["name": "a"], "spec": ["defaultBackend": backend]]
            #expect(try server.json("POST", "\(networking)/ingresses", body: ingress).status == 201)
            for (host, status) in [("*.a.io", 422), ("192.0.2.01", 422), ("a.io", 200)] {
                let entry: JSON = ["ip": "2001:DB8::1", "hostname": .string(host)]
                let patch: JSON = ["status": ["loadBalancer": ["ingress": [entry]]]]
                let answer = try server.curl(
                    "PATCH", "\(networking)/ingresses/a/status", body: patch.text, contentType: merge, more: ["-i"])
                #expect(answer.status == status && answer.body.contains("RFC 5952") == (status == 200), "\(host)")
            }
        }
    }
}
