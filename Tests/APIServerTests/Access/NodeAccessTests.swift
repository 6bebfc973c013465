// The access that a stolen node identity gives: the node's own pods and the objects that they use, nothing else.
import API
import APIServer
import NetPKI
import Objects
import Testing

private let maps = "/api/v1/namespaces/default/configmaps"
private let pods = "/api/v1/namespaces/default/pods"

private func pod(_ name: String, on node: String, _ spec: JSON = [:]) -> JSON {
    var spec = spec
    spec["nodeName"] = .string(node)
    spec["containers"] = [["name": "c", "image": "web:1"]]
    return [
        "apiVersion": "v1", "kind": "Pod", "metadata": ["name": .string(name), "namespace": "default"], "spec": spec
    ]
}

/// A server with two nodes, each with a pod; the token of a node is its name.
private func serverWithNodes() async throws -> TestServer {
    let server = try await TestServer { policy in
        for name in ["n1", "n2"] {
            policy.staticTokens[name] = UserInfo(name: "system:node:\(name)", groups: ["system:nodes"])
        }
    }
    let account: JSON = ["apiVersion": "v1", "kind": "ServiceAccount", "metadata": ["name": "default"]]
    _ = try await server.client.create(.serviceAccounts, namespace: "default", account)
    for name in ["n1", "n2"] {
        let node: JSON = ["apiVersion": "v1", "kind": "Node", "metadata": ["name": .string(name)]]
        _ = try await server.client.create(.nodes, namespace: nil, node)
        let volumes: JSON = [["name": "v", "configMap": ["name": .string("of-\(name)")]]]
        _ = try await server.client.create(
            .pods, namespace: "default", pod("on-\(name)", on: name, ["volumes": volumes]))
        let map: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": .string("of-\(name)")]]
        _ = try await server.client.create(.configMaps, namespace: "default", map)
    }
    return server
}

@Suite struct NodeAccessTests {
    @Test func `a node reads its own pods and what they use`() async throws {
        let server = try await serverWithNodes()
        for path in ["\(pods)/on-n1", "\(maps)/of-n1", "/api/v1/pods?fieldSelector=spec.nodeName%3Dn1"] {
            #expect(try server.json("GET", path, user: "n1").status == 200, "\(path)")
            #expect(try server.json("GET", path, user: "n2").status == 403, "\(path)")
        }
        let forged = "/api/v1/pods?fieldSelector=status.phase!%3Da%5C%2Cspec.nodeName%3Dn1"
        #expect(try server.json("GET", forged, user: "n1").status == 403)
        #expect(try server.json("GET", "\(pods)?fieldSelector=metadata.name%3Don-n2", user: "n1").status == 403)
        await server.stop()
    }

    @Test func `a node reads the device claims of its own pods`() async throws {
        let server = try await serverWithNodes()
        let own = try await server.client.get(.pods, namespace: "default", name: "on-n1")
        func claim(_ name: String, _ metadata: JSON = [:]) async throws {
            var metadata = metadata
            metadata["name"] = .string(name)
            let devices: JSON = ["requests": [["name": "r", "exactly": ["deviceClassName": "gpu"]]]]
            _ = try await server.client.create(
                .resourceClaims, namespace: "default",
                [
                    "apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaim", "metadata": metadata,
                    "spec": ["devices": devices]
                ])
        }
        let owner: JSON = [
            "apiVersion": "v1", "kind": "Pod", "name": "on-n1", "uid": .string(own.uid), "controller": true
        ]
        try await claim("made", ["ownerReferences": [owner]])
        try await claim("named")
        let entries: JSON = [["name": "gpu", "resourceClaimName": "named"]]
        _ = try await server.client.create(
            .pods, namespace: "default", pod("user", on: "n1", ["resourceClaims": entries]))
        for name in ["made", "named"] {
            let path = "/apis/resource.k8s.io/v1/namespaces/default/resourceclaims/\(name)"
            #expect(try server.json("GET", path, user: "n1").status == 200, "\(name)")
            #expect(try server.json("GET", path, user: "n2").status == 403, "\(name)")
        }
        await server.stop()
    }

    @Test func `a node reports the resizing of a claim, and changes nothing else in it`() async throws {
        let server = try await serverWithNodes()
        let spec: JSON = ["accessModes": ["ReadWriteOnce"], "resources": ["requests": ["storage": "1Gi"]]]
        _ = try await server.client.create(
            .persistentVolumeClaims, namespace: "default",
            ["apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": ["name": "data"], "spec": spec])
        let volumes: JSON = [["name": "v", "persistentVolumeClaim": ["claimName": "data"]]]
        _ = try await server.client.create(.pods, namespace: "default", pod("user", on: "n1", ["volumes": volumes]))
        let path = "/api/v1/namespaces/default/persistentvolumeclaims/data"
        func patch(_ body: JSON, as type: PatchType = .merge) throws -> Int {
            try server.json("PATCH", "\(path)/status", body: body, contentType: type.rawValue, user: "n1").status
        }
        let resized: JSON = [
            "capacity": ["storage": "2Gi"], "allocatedResourceStatuses": ["storage": .null],
            "conditions": [["type": "Resizing", "status": "True"]]
        ]
        #expect(try patch(["status": resized]) == 200)
        #expect(try patch(["status": ["capacity": ["storage": "3Gi"], "conditions": .null]], as: .strategic) == 200)
        var claim = try server.json("GET", path, user: "n1").body
        claim["status", "capacity", "storage"] = "4Gi"
        #expect(try server.json("PUT", "\(path)/status", body: claim, user: "n1").status == 200)
        #expect(try patch(["status": ["phase": "Lost"]]) == 403)
        #expect(try patch(["status": ["accessModes": ["ReadWriteMany"]]]) == 403)
        #expect(try patch(["metadata": ["labels": ["backup": "never"]]]) == 403)
        let stored = try await server.client.get(.persistentVolumeClaims, namespace: "default", name: "data")
        #expect(stored["status"] == claim["status"] && stored.labels.isEmpty)
        await server.stop()
    }

    @Test func `a node removes the devices of no other node`() async throws {
        let server = try await serverWithNodes()
        for name in ["n1", "n2"] {
            let spec: JSON = [
                "driver": "gpu.example", "nodeName": .string(name), "devices": [["name": "gpu0"]],
                "pool": ["name": .string(name), "generation": 1, "resourceSliceCount": 1]
            ]
            _ = try await server.client.create(
                .resourceSlices, namespace: nil,
                [
                    "apiVersion": "resource.k8s.io/v1", "kind": "ResourceSlice",
                    "metadata": ["name": .string("of-\(name)")], "spec": spec
                ])
        }
        let path = "/apis/resource.k8s.io/v1/resourceslices"
        for selector in ["", "?fieldSelector=spec.nodeName%3Dn2", "?fieldSelector=spec.driver%3Dgpu.example"] {
            #expect(try server.json("DELETE", path + selector, user: "n1").status == 403, "\(selector)")
        }
        let own = "?fieldSelector=spec.nodeName%3Dn1,spec.driver%3Dgpu.example"
        #expect(try server.json("DELETE", path + own, user: "n1").status == 200)
        let rest = try await server.client.list(.resourceSlices, namespace: nil, ListOptions()).items
        #expect(rest.map(\.name) == ["of-n2"])
        await server.stop()
    }

    @Test func `a pod that is bound, changed or gone counts at once`() async throws {
        let server = try await serverWithNodes()
        var free = pod("late", on: "n1", ["volumes": [["name": "v", "configMap": ["name": "of-n2"]]]])
        free["spec", "nodeName"] = nil
        _ = try await server.client.create(.pods, namespace: "default", free)
        #expect(try server.json("GET", "\(maps)/of-n2", user: "n1").status == 403)
        let binding: JSON = [
            "apiVersion": "v1", "kind": "Binding", "metadata": ["name": "late"],
            "target": ["kind": "Node", "name": "n1"]
        ]
        _ = try await server.client.create(
            .pods, namespace: "default", name: "late", subresource: "binding", binding)
        #expect(try server.json("GET", "\(maps)/of-n2", user: "n1").status == 200)
        try await server.client.delete(
            .pods, namespace: "default", name: "late", DeleteOptions(gracePeriodSeconds: 0))
        #expect(try server.json("GET", "\(maps)/of-n2", user: "n1").status == 403)
        await server.stop()
    }

    @Test func `a mirror pod gives its node no access`() async throws {
        let server = try await serverWithNodes()
        let uid = try await server.client.get(.nodes, namespace: nil, name: "n1").uid
        func mirror(_ spec: JSON) -> JSON {
            var object = pod("mirror", on: "n1", spec)
            object["metadata", "annotations"] = ["kubernetes.io/config.mirror": "x"]
            object["metadata", "ownerReferences"] = [
                ["apiVersion": "v1", "kind": "Node", "name": "n1", "uid": .string(uid), "controller": true]
            ]
            return object
        }
        let greedy = try server.json(
            "POST", pods, body: mirror(["volumes": [["name": "v", "configMap": ["name": "of-n2"]]]]), user: "n1")
        #expect(greedy.status == 403)
        #expect(greedy.body.text.contains("can not create pods that reference configmaps"), "\(greedy.body.text)")
        var ownerless = mirror([:])
        ownerless["metadata", "ownerReferences"] = nil
        #expect(try server.json("POST", pods, body: ownerless, user: "n1").status == 403)
        let plain = try server.json("POST", pods, body: mirror([:]), user: "n1")
        #expect(plain.status == 201, "\(plain.body.text)")
        await server.stop()
    }

    @Test func `a node asks for tokens of the audiences that its pods name`() async throws {
        let server = try await serverWithNodes()
        let vault: JSON = [
            ["name": "t", "projected": ["sources": [["serviceAccountToken": ["path": "t", "audience": "vault"]]]]]
        ]
        let made = try await server.client.create(
            .pods, namespace: "default", pod("sealed", on: "n1", ["volumes": vault]))
        func ask(_ audiences: JSON) throws -> (status: Int, body: JSON) {
            let request: JSON = [
                "apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest",
                "spec": [
                    "audiences": audiences,
                    "boundObjectRef": ["apiVersion": "v1", "kind": "Pod", "name": "sealed", "uid": .string(made.uid)]
                ]
            ]
            return try server.json(
                "POST", "/api/v1/namespaces/default/serviceaccounts/default/token", body: request, user: "n1")
        }
        #expect(try ask([]).status == 201)
        #expect(try ask(["vault"]).status == 201)
        let other = try ask(["bank"])
        #expect(other.status == 403)
        #expect(other.body.text.contains("audience \\\"bank\\\" not found in pod spec volume"), "\(other.body.text)")
        #expect(try ask(["vault", "bank"]).status == 403)
        await server.stop()
    }

    @Test func `a node asks for certificates in its own name`() async throws {
        let server = try await serverWithNodes()
        let path = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
        for (name, status) in [("system:node:n2", 403), ("admin", 403), ("system:node:n1", 201)] {
            let made = try CertificateRequest.make(.init(commonName: name, organizations: ["system:nodes"]))
            let body: JSON = [
                "apiVersion": "certificates.k8s.io/v1", "kind": "CertificateSigningRequest",
                "metadata": ["generateName": "csr-"],
                "spec": [
                    "request": .string(Base64.encode(Array(made.requestPEM.utf8))),
                    "signerName": "kubernetes.io/kube-apiserver-client-kubelet",
                    "usages": ["digital signature", "client auth"]
                ]
            ]
            #expect(try server.json("POST", path, body: body, user: "n1").status == status, "\(name)")
        }
        await server.stop()
    }

    @Test func `a node chooses no range of pod addresses, and keeps the one that it was given`() async throws {
        let server = try await serverWithNodes()
        let path = "/api/v1/nodes"
        let specs: [JSON] = [["podCIDR": "10.244.0.0/25"], ["podCIDRs": ["10.244.0.0/25"]]]
        for spec in specs {
            try await server.client.delete(.nodes, namespace: nil, name: "n1", DeleteOptions())
            let node: JSON = ["apiVersion": "v1", "kind": "Node", "metadata": ["name": "n1"], "spec": spec]
            let refused = try server.json("POST", path, body: node, user: "n1")
            #expect(refused.status == 403 && refused.body.text.contains("spec.podCIDR"), "\(refused.body.text)")
            #expect(try server.json("POST", path, body: ["metadata": ["name": "n1"]], user: "n1").status == 201)
            let patch = try server.json(
                "PATCH", "\(path)/n1", body: ["spec": spec], contentType: "application/merge-patch+json", user: "n1")
            #expect(patch.status == 403, "\(patch.body.text)")
        }
        _ = try await server.client.patch(
            .nodes, namespace: nil, name: "n1", subresource: nil, type: .merge,
            ["spec": ["podCIDR": "10.244.7.0/24", "podCIDRs": ["10.244.7.0/24"]]])
        let label: JSON = ["metadata": ["labels": ["kubernetes.io/os": "linux"]]]
        let kept = try server.json(
            "PATCH", "\(path)/n1", body: label, contentType: "application/merge-patch+json", user: "n1")
        #expect(kept.status == 200 && kept.body["spec", "podCIDR"] == "10.244.7.0/24", "\(kept.body.text)")
        await server.stop()
    }

    @Test func `no node gets a range that overlaps another node's, whoever gives it`() async throws {
        let server = try await serverWithNodes()
        func give(_ name: String, _ ranges: String...) throws -> (status: Int, body: JSON) {
            let spec: JSON = ["podCIDR": .string(ranges[0]), "podCIDRs": .array(ranges.map { .string($0) })]
            return try server.json(
                "PATCH", "/api/v1/nodes/\(name)", body: ["spec": spec], contentType: "application/merge-patch+json")
        }
        #expect(try give("n1", "10.244.0.0/24").status == 200)
        for range in ["10.244.0.0/24", "10.244.0.128/25", "10.244.0.0/16"] {
            let refused = try give("n2", range)
            #expect(refused.status == 403, "\(range)")
            #expect(refused.body.text.contains("overlaps a range of the node \\\"n1\\\""), "\(refused.body.text)")
        }
        #expect(try give("n2", "10.244.1.0/24").status == 200)
        // A second family does not bring the first range into question.
        #expect(try give("n2", "10.244.1.0/24", "fd00::/64").status == 200)
        #expect(try give("n1", "10.244.0.0/24", "fd00::/80").status == 403)
        // The ranges of a deleted node are free again.
        try await server.client.delete(.nodes, namespace: nil, name: "n2", DeleteOptions())
        #expect(try give("n1", "10.244.0.0/24", "fd00::/80").status == 200)
        await server.stop()
    }
}
