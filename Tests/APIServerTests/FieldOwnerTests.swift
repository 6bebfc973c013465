// Server-side apply and `managedFields` through the API server, with defaults, validation and the store.
import API
import APIServer
import TestSupport
import Testing

private let deployments = "/apis/apps/v1/namespaces/default/deployments"
private let web = deployments + "/web"
private let secrets = "/api/v1/namespaces/default/secrets"

private func deployment(container: JSONObject = [:], pod: JSONObject = [:], spec: JSONObject = [:]) -> JSON {
    func adding(_ more: JSONObject, to base: JSON) -> JSON {
        more.reduce(into: base) { $0[$1.key] = $1.value }
    }
    let podSpec = adding(pod, to: ["containers": [adding(container, to: ["name": "c", "image": "i"])]])
    let template: JSON = ["metadata": ["labels": ["app": "web"]], "spec": podSpec]
    return [
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": ["name": "web"],
        "spec": adding(spec, to: ["selector": ["matchLabels": ["app": "web"]], "template": template])
    ]
}

private func secret(_ members: JSONObject, labels: JSON? = nil) -> JSON {
    var object: JSON = ["apiVersion": "v1", "kind": "Secret", "metadata": ["name": "s"]]
    object["metadata", "labels"] = labels
    return members.reduce(into: object) { $0[$1.key] = $1.value }
}

extension JSON {
    fileprivate var podSpec: JSON? { self["spec", "template", "spec"] }

    /// The paths that each entry of `managedFields` owns, by manager.
    fileprivate var owners: [String: [String]] {
        let entries = ManagedFields(self["metadata", "managedFields"])?.managers ?? []
        return Dictionary(entries.map { ($0.name, $0.fields.paths) }, uniquingKeysWith: +)
    }
}

extension TestServer {
    @discardableResult
    fileprivate func apply(
        _ config: JSON, to path: String = web, as manager: String = "m", force: Bool = false, status: Int? = nil
    ) throws -> JSON {
        let answer = try json(
            "PATCH", "\(path)?fieldManager=\(manager)&force=\(force)", body: config,
            contentType: "application/apply-patch+yaml")
        #expect(status.map { $0 == answer.status } ?? (answer.status < 300), "\(answer.body)")
        return answer.body
    }

    @discardableResult
    fileprivate func patch(_ patch: JSON, to path: String = web, as manager: String) throws -> JSON {
        let answer = try json(
            "PATCH", "\(path)?fieldManager=\(manager)", body: patch,
            contentType: "application/strategic-merge-patch+json")
        #expect(answer.status == 200, "\(answer.body)")
        return answer.body
    }
}

struct FieldOwnerTests {
    @Test func `an apply removes a block with its defaults, and replaces one alternative by another`() async throws {
        let server = try await TestServer()
        let plain = try server.apply(deployment())["spec"]
        let fromField: JSON = ["name": "A", "valueFrom": ["fieldRef": ["fieldPath": "metadata.name"]]]
        try server.apply(
            deployment(
                container: ["livenessProbe": ["httpGet": ["port": 80]], "env": [fromField]],
                pod: ["volumes": [["name": "v", "configMap": ["name": "x"]]]],
                spec: ["strategy": ["rollingUpdate": ["maxSurge": 1]]]))
        let changed = try server.apply(
            deployment(
                container: ["livenessProbe": ["tcpSocket": ["port": 80]], "env": [["name": "A", "value": "1"]]],
                pod: ["volumes": [["name": "v", "emptyDir": [:]]]], spec: ["strategy": ["type": "Recreate"]]))
        #expect(changed.podSpec?["volumes"] == [["name": "v", "emptyDir": [:]]])
        #expect(changed.podSpec?["containers"]?[0]?["livenessProbe", "httpGet"] == nil)
        #expect(try server.apply(deployment())["spec"] == plain)
        await server.stop()
    }

    @Test func `a list's element goes with its last owner, although another manager has changed it`() async throws {
        let server = try await TestServer()
        try server.apply(deployment(pod: ["containers": [["name": "c", "image": "i"], ["name": "d", "image": "i"]]]))
        try server.patch(["spec": ["template": ["spec": ["containers": [["name": "d", "image": "j"]]]]]], as: "set")
        let left = try server.apply(deployment())
        #expect(left.podSpec?["containers"]?.elements.map { $0["name"] } == ["c"])
        #expect(left.owners.keys.sorted() == ["m"])
        await server.stop()
    }

    @Test func `applied elements take the order of the manifest, and others keep their place`() async throws {
        let server = try await TestServer()
        func names(applying names: String, as manager: String = "m") throws -> String {
            let env = JSON.array(names.map { ["name": .string(String($0))] })
            let applied = try server.apply(deployment(container: ["env": env]), as: manager)
            return (applied.podSpec?["containers"]?[0]?["env"]?.elements ?? []).compactMap { $0["name"]?.string }
                .joined()
        }
        #expect(try names(applying: "B") == "B")
        #expect(try names(applying: "ABC") == "ABC")
        #expect(try names(applying: "AXB", as: "n") == "AXBC")
        #expect(try names(applying: "CBDA") == "XCBDA")
        await server.stop()
    }

    @Test func `an apply replaces elements with the same key by one`() async throws {
        let server = try await TestServer()
        let twice = deployment(container: ["env": [["name": "A", "value": "1"], ["name": "A", "value": "2"]]])
        #expect(try server.json("POST", deployments, body: twice).status == 201)
        let applied = try server.apply(deployment(container: ["env": [["name": "A", "value": "3"]]]), force: true)
        #expect(applied.podSpec?["containers"]?[0]?["env"] == [["name": "A", "value": "3"]])
        await server.stop()
    }

    @Test func `an apply that only renews the time of its entry writes nothing`() async throws {
        let server = try await TestServer()
        let config = secret(["stringData": ["password": "x"]])
        var earlier = try server.apply(config, to: secrets + "/s")
        var entry = try #require(earlier["metadata", "managedFields"]?[0])
        entry["time"] = "2020-01-01T00:00:00Z"
        earlier["metadata", "managedFields"] = [entry]
        earlier["metadata", "labels"] = ["other": "change"]
        let stored = try server.json("PUT", secrets + "/s", body: earlier).body
        #expect(stored["metadata", "managedFields"]?[0] == entry)
        #expect(try server.apply(config, to: secrets + "/s") == stored)
        await server.stop()
    }

    @Test func `the creator owns its fields, and keeps them when another manager applies`() async throws {
        let server = try await TestServer()
        let made = try server.json("POST", secrets + "?fieldManager=operator", body: secret(["data": ["a": "eA=="]]))
        #expect(made.body.owners == ["operator": [".data", ".type", ".data.a"]])
        let labelled = try server.apply(secret([:], labels: ["team": "a"]), to: secrets + "/s", as: "flux")
        #expect(labelled.owners == ["operator": [".data", ".type", ".data.a"], "flux": [".metadata.labels.team"]])
        await server.stop()
    }

    @Test func `one empty entry ends the tracking, and unreadable entries are ignored`() async throws {
        let server = try await TestServer()
        let owners = try server.apply(deployment()).owners
        let unreadable: JSON = ["metadata": ["managedFields": [["manager": "x", "operation": "Zzz"]]]]
        #expect(try server.patch(unreadable, as: "n").owners == owners)
        #expect(try server.patch(["metadata": ["managedFields": [[:]]]], to: web + "/status", as: "n").owners == owners)
        #expect(try server.patch(["metadata": ["managedFields": [[:]]]], as: "n").owners.isEmpty)
        #expect(try server.patch(["spec": ["replicas": 3]], as: "n").owners.isEmpty)
        await server.stop()
    }

    @Test func `an apply to scale shares the number of replicas with the object's managers`() async throws {
        let server = try await TestServer()
        try server.apply(deployment(spec: ["replicas": 2]))
        let scale: JSON = [
            "apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": ["name": "web"], "spec": ["replicas": 5]
        ]
        try server.apply(scale, to: web + "/scale", as: "scaler", status: 409)
        #expect(try server.apply(scale, to: web + "/scale", as: "scaler", force: true)["spec"] == ["replicas": 5])
        let scaled = try server.apply(deployment())
        #expect(scaled["spec", "replicas"] == 5 && scaled.owners["scaler"] == [".spec.replicas"])
        await server.stop()
    }

    @Test func `an empty list of managedFields ends the tracking`() async throws {
        let server = try await TestServer()
        var object = try server.apply(deployment())
        object["metadata", "managedFields"] = []
        #expect(
            try server.json("PUT", web, body: object).body["metadata"]?.object?.keys.contains("managedFields") == false)
        await server.stop()
    }

    @Test func `an annotation that an apply to status has set goes when that manager omits it`() async throws {
        let server = try await TestServer()
        try server.apply(deployment())
        var status: JSON = ["apiVersion": "apps/v1", "kind": "Deployment", "metadata": ["annotations": ["a": "b"]]]
        status["metadata", "name"] = "web"
        #expect(try server.apply(status, to: web + "/status", as: "n").annotations == ["a": "b"])
        status["metadata", "annotations"] = nil
        #expect(try server.apply(status, to: web + "/status", as: "n").annotations.isEmpty)
        await server.stop()
    }

    @Test func `kubectl's server-side apply keeps the annotation of client-side apply up to date`() async throws {
        let server = try await TestServer()
        let key = "kubectl.kubernetes.io/last-applied-configuration"
        var first = deployment(spec: ["replicas": 1])
        first["metadata", "annotations", key] = .string(first.text)
        #expect(
            try server.json("POST", deployments + "?fieldManager=kubectl-client-side-apply", body: first).status == 201)
        let second = deployment(spec: ["replicas": 2])
        #expect(try JSON.parse(try server.apply(second, as: "kubectl").annotations[key] ?? "") == second)
        await server.stop()
    }

    @Test func `a binding has no manager, and a controller's pod has no entries`() async throws {
        let server = try await TestServer()
        let pods = "/api/v1/namespaces/default/pods"
        var pod: JSON = ["metadata": ["name": "a"], "spec": ["containers": [["name": "c", "image": "i"]]]]
        let account: JSON = ["metadata": ["name": "default"]]
        _ = try server.json("POST", "/api/v1/namespaces/default/serviceaccounts", body: account)
        let owners = try server.json("POST", pods + "?fieldManager=m", body: pod).body.owners
        #expect(owners.keys.sorted() == ["m"])
        let binding: JSON = ["metadata": ["name": "a"], "target": ["kind": "Node", "name": "w1"]]
        #expect(try server.json("POST", pods + "/a/binding", body: binding).status == 201)
        #expect(try server.json("GET", pods + "/a").body.owners == owners)
        pod["metadata", "name"] = "b"
        #expect(try await server.client.create(.pods, namespace: "default", pod).owners.isEmpty)
        await server.stop()
    }
}
