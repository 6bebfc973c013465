// A confirmed loss reaches the EndpointSlices before the node's grace period ends.
import API
import APIServer
import Controllers
import Testing

@Suite(.timeLimit(.minutes(3))) struct ConfirmedLossTests {
    @Test func `a lost machine's endpoints are unready until it answers, unless a Service needs them`() async throws {
        let cluster = try await LoopsCluster(graceMilliseconds: 20_000)
        do { try await play(in: cluster) } catch { Issue.record(error) }
        await cluster.stop()
    }

    private func conditions(_ service: String, on node: String, _ cluster: LoopsCluster) async throws -> JSON? {
        let options = ListOptions(labelSelector: "kubernetes.io/service-name=\(service)")
        let slices = try await cluster.client.list(.endpointSlices, namespace: "default", options).items
        return slices.flatMap { $0["endpoints"]?.elements ?? [] }.first { $0["nodeName"]?.string == node }?[
            "conditions"]
    }

    private func play(in cluster: LoopsCluster) async throws {
        for name in ["w1", "w2", "w3"] {
            try await cluster.join(name)
            _ = try await cluster.client.patch(
                .nodes, namespace: nil, name: name, subresource: "status", type: .merge,
                ["status": ["declaredFeatures": [.string(WorkerTrait.watchesPeers.rawValue)]]])
            let labels: JSON = ["app": "web", "on": .string(name)]
            let spec: JSON = ["nodeName": .string(name), "containers": [["name": "c", "image": "i"]]]
            _ = try await cluster.make(
                .pods,
                ["apiVersion": "v1", "kind": "Pod", "metadata": ["name": .string(name), "labels": labels], "spec": spec]
            )
        }
        let services: [String: JSON] = [
            "web": ["selector": ["app": "web"]], "alone": ["selector": ["on": "w1"]],
            "headless": ["selector": ["app": "web"], "clusterIP": "None"],
            "members": ["selector": ["app": "web"], "publishNotReadyAddresses": true]
        ]
        let ready: JSON = ["ready": true, "serving": true, "terminating": false]
        for (name, var spec) in services {
            spec["ports"] = [["port": 80]]
            _ = try await cluster.make(
                .services, ["apiVersion": "v1", "kind": "Service", "metadata": ["name": .string(name)], "spec": spec])
            try await cluster.until("\(name) is ready") { try await conditions(name, on: "w1", cluster) == ready }
        }
        try await cluster.until("w2 is ready") { try await conditions("web", on: "w2", cluster) == ready }

        cluster.kill("w1")
        let withdrawn = try await cluster.wait("the endpoint changes") { () async throws -> JSON? in
            for name in ["w2", "w3"] { cluster.controllers.hear(["w1": 20_000], from: name) }
            let now = try await conditions("web", on: "w1", cluster)
            return now == ready ? .none : now
        }
        #expect(withdrawn == ["ready": false, "serving": true, "terminating": false])
        #expect(try await conditions("web", on: "w2", cluster) == ready)
        for name in ["alone", "headless", "members"] { #expect(try await conditions(name, on: "w1", cluster) == ready) }

        cluster.revive("w1")
        try await cluster.until("the endpoint is back") { try await conditions("web", on: "w1", cluster) == ready }
    }
}
