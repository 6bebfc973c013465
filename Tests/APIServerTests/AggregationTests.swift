// Groups that another server answers: registered, found by discovery, reached in the user's name, and gone without
// harm.
import API
import APIServer
import Access
import Foundation
import KVReplica
import NIOCore
import NetHTTP
import NetPKI
import TestSupport
import Testing

/// The OpenAPI v2 document of the aggregated server.
private let olderDocument: JSON = [
    "swagger": "2.0", "parameters": ["pretty": ["name": "pretty", "in": "query", "type": "string"]],
    "paths": [
        "/apis/wardle.example.com/v1alpha1/flunders": [
            "parameters": [["$ref": "#/parameters/pretty"]],
            "get": ["responses": ["200": ["description": "OK", "schema": ["$ref": "#/definitions/example.Flunder"]]]]
        ],
        "/apis/other.example.com/v1/things": ["get": ["responses": [:]]]
    ],
    "definitions": [
        "example.Flunder": ["type": "object", "properties": ["spec": ["$ref": "#/definitions/example.Spec"]]],
        "example.Spec": ["properties": ["at": ["$ref": "#/definitions/io.k8s.apimachinery.pkg.apis.meta.v1.Time"]]],
        "example.Unused": ["type": "object"], "io.k8s.apimachinery.pkg.apis.meta.v1.Time": ["type": "string"],
        "io.k8s.api.core.v1.Pod": ["type": "string"]
    ]
]

/// An aggregated server with one resource; it trusts the front proxy alone.
private func answer(_ request: HTTPRequest, _ response: HTTPResponseWriter) {
    guard request.clientCertificate?.commonName == "front-proxy-client" else {
        return response.send(status: 401, headers: [], body: ByteBuffer())
    }
    func json(_ tree: JSON) {
        response.send(
            status: 200, headers: [("content-type", "application/json")], body: ByteBuffer(bytes: tree.serialized()))
    }
    switch request.path {
    case "/apis/wardle.example.com/v1alpha1":
        json([
            "kind": "APIResourceList", "groupVersion": "wardle.example.com/v1alpha1",
            "resources": [
                [
                    "name": "flunders", "singularName": "flunder", "namespaced": true, "kind": "Flunder",
                    "verbs": ["get", "list"]
                ],
                ["name": "flunders/status", "singularName": "", "namespaced": true, "kind": "Flunder", "verbs": ["get"]]
            ]
        ])
    case "/openapi/v3":
        let url = "/openapi/v3/apis/wardle.example.com/v1alpha1?hash=AB"
        json(["paths": ["apis/wardle.example.com/v1alpha1": ["serverRelativeURL": .string(url)]]])
    case "/openapi/v2": json(olderDocument)
    default:
        json([
            "path": .string(request.target), "user": .string(request.header("x-remote-user") ?? ""),
            "groups": .array(
                request.headers.filter { $0.name.lowercased() == "x-remote-group" }.map { .string($0.value) }),
            "authorization": .string(request.header("authorization") ?? "")
        ])
    }
}

private let apiService: JSON = [
    "apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService",
    "metadata": ["name": "v1alpha1.wardle.example.com"],
    "spec": [
        "group": "wardle.example.com", "version": "v1alpha1", "groupPriorityMinimum": 2000, "versionPriority": 200,
        "service": ["namespace": "default", "name": "wardle"]
    ]
]

@Suite(.serialized) struct AggregationTests {
    private static let list = "/apis/wardle.example.com/v1alpha1/namespaces/default/flunders"

    private func condition(_ bench: PodBench) throws -> JSON {
        try bench.server.json("GET", "/apis/apiregistration.k8s.io/v1/apiservices/v1alpha1.wardle.example.com/status")
            .body["status", "conditions"]?[0] ?? [:]
    }

    @Test func `a registered server answers its group in the user's name until it is gone`() async throws {
        let frontProxy = try CertificateAuthority.make(commonName: "front-proxy-ca")
        let bench = try await PodBench(frontProxy: frontProxy)
        let own = try CertificateAuthority.make(commonName: "own")
        let serving = try own.issue(CertificateSpec(commonName: "w", dnsNames: ["wardle.default.svc"]))
        let tls = try ServerTLS(
            certificatePEM: serving.certificatePEM, keyPEM: serving.keyPEM, clientCAPEM: frontProxy.certificatePEM)
        bench.server.server.lead(bench.server.client)
        var object = apiService
        object["spec", "caBundle"] = .string(Data(own.certificatePEM.utf8).base64EncodedString())
        let made = try bench.server.json("POST", "/apis/apiregistration.k8s.io/v1/apiservices", body: object)
        #expect(made.status == 201 && made.body["spec", "service", "port"] == 443, "\(made)")
        try await eventually { try condition(bench)["reason"] == "ServiceNotFound" }
        #expect(try bench.server.curl("GET", Self.list).status == 503)

        let pod = try await bench.pod("wardle", tls: tls, answer)
        try await bench.expose("wardle", port: 443, to: pod.port, pod: "wardle")
        try await eventually { try condition(bench)["status"] == "True" }
        #expect(try condition(bench)["message"] == "all checks passed")
        let seen = try bench.server.json("GET", Self.list + "?limit=5")
        #expect(seen.status == 200 && seen.body["path"]?.string == Self.list + "?limit=5", "\(seen)")
        #expect(seen.body["user"] == "admin" && seen.body["groups"]?.elements.contains("system:masters") == true)
        #expect(seen.body["authorization"] == "")
        #expect(try bench.server.curl("GET", Self.list, user: "jane-token").status == 403)
        try checkDocuments(bench, freshness: "Current")

        await pod.server.stop(grace: .zero)
        try await eventually { try condition(bench)["reason"] == "FailedDiscoveryCheck" }
        #expect(try bench.server.curl("GET", Self.list).status == 503)
        #expect(try bench.server.curl("GET", "/api/v1/namespaces").status == 200)
        try checkDocuments(bench, freshness: "Stale")
        let path = "/apis/apiregistration.k8s.io/v1/apiservices/v1alpha1.wardle.example.com"
        #expect(try bench.server.curl("DELETE", path).status == 200)
        try await eventually { try bench.server.curl("GET", Self.list).status == 404 }
        await bench.stop()
    }

    @Test func `a new master is ready once a silent server has had its time, and a later one changes nothing`()
        async throws
    {
        let bench = try await PodBench(frontProxy: try CertificateAuthority.make(commonName: "front-proxy-ca"))
        let pod = try await bench.pod("wardle") { _, _ in }
        try await bench.expose("wardle", port: 443, to: pod.port, pod: "wardle")
        let path = "/apis/apiregistration.k8s.io/v1/apiservices"
        let registered = ContinuousClock.now
        #expect(try bench.server.json("POST", path, body: apiService).status == 201)
        let first = try readiness(bench)
        let hadItsTime = ContinuousClock.now - registered >= .seconds(5)
        #expect(first.contains("first answers of the aggregated APIs") || hadItsTime)
        try await eventually { try readiness(bench) == "ok" }
        #expect(try bench.server.curl("DELETE", path + "/v1alpha1.wardle.example.com").status == 200)
        #expect(try bench.server.json("POST", path, body: apiService).status == 201)
        #expect(try readiness(bench) == "ok")
        await pod.server.stop(grace: .zero)
        await bench.stop()
    }

    private func readiness(_ bench: PodBench) throws -> String {
        try bench.server.curl("GET", "/readyz").body
    }

    private func checkDocuments(_ bench: PodBench, freshness: String) throws {
        let groups = try bench.server.json("GET", "/apis").body["groups"]?.elements ?? []
        #expect(groups.contains { $0["name"] == "wardle.example.com" })
        let type = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList"
        let aggregated = try JSON.parse(try bench.server.curl("GET", "/apis", headers: ["accept: \(type)"]).body)
        let found = aggregated["items"]?.elements.first { $0["metadata", "name"] == "wardle.example.com" }
        let version = found?["versions"]?[0]
        #expect(version?["freshness"]?.string == freshness)
        #expect(version?["resources"]?[0]?["resource"] == "flunders")
        #expect(version?["resources"]?[0]?["subresources"]?[0]?["subresource"] == "status")
        let index = try bench.server.json("GET", "/openapi/v3").body
        let url = index["paths", "apis/wardle.example.com/v1alpha1"]?["serverRelativeURL"]?.string
        let older = try bench.server.json("GET", "/openapi/v2").body
        #expect(
            older["definitions"]?["example.Flunder"]?["type"] == "object" && older["definitions", "example.Spec"] != nil
        )
        #expect(older["definitions"]?["example.Unused"] == nil)
        // Go's parser refuses a member that stands twice; ours keeps the last one, which would lack the format.
        #expect(older["definitions"]?["io.k8s.apimachinery.pkg.apis.meta.v1.Time"]?["format"] == "date-time")
        #expect(older["definitions"]?["io.k8s.api.core.v1.Pod"]?["type"] == "object")
        let item = older["paths"]?["/apis/wardle.example.com/v1alpha1/flunders"]
        #expect(item?["parameters"]?[0]?["name"] == "pretty")
        #expect(older["paths"]?["/api/v1/pods"] != nil && older["paths"]?["/apis/other.example.com/v1/things"] == nil)
        #expect(url == (freshness == "Current" ? "/openapi/v3/apis/wardle.example.com/v1alpha1?hash=AB" : url))
    }

    @Test func `an APIService is named after its version and group, and has one way to prove its server`() async throws
    {
        let server = try await TestServer()
        func problems(_ change: (inout JSON) -> Void) throws -> [String] {
            var object = apiService
            change(&object)
            let answer = try server.json("POST", "/apis/apiregistration.k8s.io/v1/apiservices", body: object)
            return (answer.body["details", "causes"]?.elements ?? []).compactMap { $0["field"]?.string }
        }
        #expect(try problems { $0["metadata", "name"] = "x" } == ["metadata.name"])
        #expect(try problems { $0["spec", "versionPriority"] = 1001 } == ["spec.versionPriority"])
        #expect(try problems { $0["spec", "service", "port"] = 0 } == ["spec.service.port"])
        #expect(try problems { $0["spec", "service"] = ["name": "a"] } == ["spec.service.namespace"])
        #expect(
            try problems {
                $0["spec", "caBundle"] = "YQ=="
                $0["spec", "insecureSkipTLSVerify"] = true
            } == ["spec.insecureSkipTLSVerify"])
        await server.stop()
    }

    @Test func `served versions have APIServices, and those of others are left alone`() {
        let served = SchemaTable().served
        let made = LocalAPIServices.changes(served, present: [])
        let objects = made.compactMap { change -> JSON? in if case .create(let object) = change { object } else { nil }
        }
        #expect(objects.contains { $0.name == "v1." } && objects.contains { $0.name == "v2.autoscaling" })
        #expect(LocalAPIServices.changes(served, present: objects) == [])
        var old = objects[0]
        old["metadata", "name"] = "v9.gone"
        old["metadata", "uid"] = "u"
        var foreign = apiService
        foreign["metadata", "uid"] = "f"
        #expect(
            LocalAPIServices.changes(served, present: objects + [old, foreign]) == [.delete(name: "v9.gone", uid: "u")])
    }

    @Test func `usage comes from the kubelets' figures`() async throws {
        let bench = try await PodBench()
        let pod = try await bench.pod("p") { $1.send(status: 200, headers: [], body: ByteBuffer()) }
        let root = "/apis/metrics.k8s.io/v1beta1"
        let nodes = try bench.server.json("GET", root + "/nodes").body
        #expect(nodes["items"]?[0]?["usage"] == ["cpu": "2000000n", "memory": "1Ki"], "\(nodes)")
        let pods = try bench.server.json("GET", root + "/namespaces/default/pods?labelSelector=app%3Dp").body
        #expect(pods["items"]?[0]?["containers"]?[0]?["usage", "memory"] == "2Ki", "\(pods)")
        #expect(try bench.server.json("GET", root + "/namespaces/default/pods/none").status == 404)
        #expect(try bench.server.json("GET", root).body["resources"]?.elements.count == 2)
        // The kubelet of a lost node is not asked, so this one's answer is missing too.
        let lost: JSON = ["status": ["conditions": [["type": "Ready", "status": "Unknown"]]]]
        let status = "/api/v1/nodes/\(nodes["items"]?[0]?.name ?? "")/status"
        #expect(
            try bench.server.json("PATCH", status, body: lost, contentType: "application/merge-patch+json").status
                == 200)
        #expect(try bench.server.json("GET", root + "/namespaces/default/pods").body["items"] == [])
        await pod.server.stop(grace: .zero)
        await bench.stop()
    }
}
