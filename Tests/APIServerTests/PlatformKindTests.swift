// Kinds of storage, networks, flow control and devices on a whole server: what a client of each would notice first.
import API
import APIServer
import Access
import Foundation
import Testing

@Suite(.serialized) struct PlatformKindTests {
    @Test func `every built-in kind of these groups is served under its names`() async throws {
        let server = try await TestServer()
        for (path, kinds) in [
            ("/apis/storage.k8s.io/v1", 6), ("/apis/networking.k8s.io/v1", 5), ("/apis/resource.k8s.io/v1", 4),
            ("/apis/flowcontrol.apiserver.k8s.io/v1", 2), ("/apis/node.k8s.io/v1", 1)
        ] {
            let list = try server.json("GET", path).body["resources"]?.elements ?? []
            #expect(list.filter { $0["name"]?.string?.contains("/") == false }.count == kinds, "\(path)")
        }
        await server.stop()
    }

    @Test func `a new cluster has the priority levels, flow schemas and the range of its services`() async throws {
        let server = try await TestServer()
        try await Bootstrap(client: server.client).run()
        try await Bootstrap(client: server.client).run()
        let levels = try server.json("GET", "/apis/flowcontrol.apiserver.k8s.io/v1/prioritylevelconfigurations")
        #expect(levels.body["items"]?.elements.count == 8)
        let schemas = try server.json("GET", "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas")
        #expect(schemas.body["items"]?.elements.count == 11)
        let range = try server.json("GET", "/apis/networking.k8s.io/v1/servicecidrs/kubernetes").body
        #expect(range["spec", "cidrs"] == ["10.96.0.0/16"])
        #expect(range["status", "conditions"]?[0]?["status"] == "True")
        let fixed = "/apis/flowcontrol.apiserver.k8s.io/v1/flowschemas/catch-all"
        let patch: JSON = ["spec": ["matchingPrecedence": 5]]
        #expect(try server.json("PATCH", fixed, body: patch, contentType: "application/merge-patch+json").status == 422)
        await server.stop()
    }

    @Test func `a claim for devices gets its defaults and keeps its spec`() async throws {
        let server = try await TestServer()
        let path = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims"
        let claim: JSON = [
            "apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaim", "metadata": ["name": "gpu"],
            "spec": ["devices": ["requests": [["name": "one", "exactly": ["deviceClassName": "gpu.example.com"]]]]]
        ]
        let made = try server.json("POST", path, body: claim)
        #expect(made.status == 201)
        let request = made.body["spec", "devices", "requests"]?[0]
        #expect(
            request?["exactly"] == ["deviceClassName": "gpu.example.com", "allocationMode": "ExactCount", "count": 1])
        var changed = made.body
        changed["spec", "devices", "requests"] = [["name": "two", "exactly": ["deviceClassName": "x.example.com"]]]
        #expect(try server.json("PUT", path + "/gpu", body: changed).status == 422)
        await server.stop()
    }

    @Test func `selectors of devices are checked, and admin access needs a label of the namespace`() async throws {
        let server = try await TestServer()
        let path = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims"
        func create(_ request: JSON) throws -> (status: Int, body: JSON) {
            var exactly: JSON = ["deviceClassName": "gpu.example.com"]
            for member in request.object ?? [:] { exactly[member.key] = member.value }
            let claim: JSON = [
                "apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaim", "metadata": ["generateName": "c-"],
                "spec": ["devices": ["requests": [["name": "one", "exactly": exactly]]]]
            ]
            let answer = try server.json("POST", path, body: claim)
            return (Int(answer.status), answer.body)
        }
        let wrong = try create(["selectors": [["cel": ["expression": "device.nothing == 1"]]]])
        #expect(wrong.status == 422)
        #expect(wrong.body["message"]?.string?.contains("compilation failed: ERROR: <input>:1:7: undefined") == true)
        #expect(try create(["selectors": [["cel": ["expression": "device.driver == 'a'"]]]]).status == 201)
        let refused = try create(["adminAccess": true])
        #expect(refused.status == 422)
        #expect(refused.body["message"]?.string?.contains("requires the `resource.kubernetes.io/admin-access") == true)
        let label: JSON = ["metadata": ["labels": ["resource.kubernetes.io/admin-access": "true"]]]
        _ = try await server.client.patch(
            .namespaces, namespace: nil, name: "default", subresource: nil, type: .merge, label)
        #expect(try create(["adminAccess": true]).status == 201)
        await server.stop()
    }

    @Test func `component statuses tell whether store, scheduler and controllers work`() async throws {
        let server = try await TestServer()
        func states() throws -> [String: JSON] {
            let list = try server.json("GET", "/api/v1/componentstatuses").body
            #expect(list.kind == "ComponentStatusList")
            let pairs = (list["items"]?.elements ?? []).map { ($0.name, $0["conditions"]?[0]?["status"] ?? .null) }
            return Dictionary(uniqueKeysWithValues: pairs)
        }
        #expect(try states() == ["etcd-0": "True", "scheduler": "False", "controller-manager": "False"])
        for name in ["kube-scheduler", "kube-controller-manager"] {
            let lease: JSON = [
                "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": ["name": .string(name)]
            ]
            _ = try await server.client.create(.leases, namespace: "kube-system", lease)
        }
        #expect(try states() == ["etcd-0": "True", "scheduler": "True", "controller-manager": "True"])
        let one = try server.json("GET", "/api/v1/componentstatuses/scheduler")
        #expect(one.body["conditions"] == [["type": "Healthy", "status": "True", "message": "ok"]])
        #expect(try server.json("GET", "/api/v1/componentstatuses/nothing").status == 404)
        #expect(try server.json("DELETE", "/api/v1/componentstatuses/scheduler").status == 405)
        await server.stop()
    }

    @Test func `a runtime class adds its overhead and its place to the pods that name it`() async throws {
        let server = try await TestServer()
        let account: JSON = ["apiVersion": "v1", "kind": "ServiceAccount", "metadata": ["name": "default"]]
        _ = try await server.client.create(.serviceAccounts, namespace: "default", account)
        let found: JSON = [
            "apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": ["name": "vm"], "handler": "kata",
            "overhead": ["podFixed": ["cpu": "250m"]], "scheduling": ["nodeSelector": ["vm": "yes"]]
        ]
        _ = try await server.client.create(.runtimeClasses, namespace: nil, found)
        var pod: JSON = [
            "apiVersion": "v1", "kind": "Pod", "metadata": ["name": "p"],
            "spec": ["runtimeClassName": "vm", "containers": [["name": "c", "image": "i"]]]
        ]
        let made = try server.json("POST", "/api/v1/namespaces/default/pods", body: pod)
        #expect(made.status == 201)
        #expect(made.body["spec", "overhead"] == ["cpu": "250m"])
        #expect(made.body["spec", "nodeSelector"] == ["vm": "yes"])
        pod["metadata", "name"] = "q"
        pod["spec", "nodeSelector"] = ["vm": "no"]
        #expect(try server.json("POST", "/api/v1/namespaces/default/pods", body: pod).status == 403)
        await server.stop()
    }

    @Test func `an update cannot bring in what a create refuses`() async throws {
        let server = try await TestServer()
        let rows: [(path: String, object: JSON, patch: JSON)] = [
            ("node.k8s.io/v1/runtimeclasses", ["handler": "kata"], ["overhead": ["podFixed": ["cpu": "-1"]]]),
            (
                "storage.k8s.io/v1/storageclasses", ["provisioner": "example.org/disk"],
                ["allowedTopologies": [["matchLabelExpressions": [["key": "zone"]]]]]
            ),
            ("storage.k8s.io/v1/namespaces/default/csistoragecapacities", ["storageClassName": "a"], ["capacity": "-1"])
        ]
        for (path, var object, patch) in rows {
            object["metadata"] = ["name": "a"]
            #expect(try server.json("POST", "/apis/\(path)", body: object).status == 201, "\(path)")
            func status(_ patch: JSON) throws -> Int {
                try server.json("PATCH", "/apis/\(path)/a", body: patch, contentType: "application/merge-patch+json")
                    .status
            }
            #expect(try status(patch) == 422, "\(path)")
            #expect(try status(["metadata": ["labels": ["a": "b"]]]) == 200, "\(path)")
        }
        await server.stop()
    }
}
