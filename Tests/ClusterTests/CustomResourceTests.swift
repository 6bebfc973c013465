// Kinds that users define, on three masters: served at once on each, after the leader dies, and when it is back.
import API
import System
import Testing

extension ClusterTests {
    private static let definition = """
        apiVersion: apiextensions.k8s.io/v1
        kind: CustomResourceDefinition
        metadata: {name: gauges.example.com}
        spec:
          group: example.com
          scope: Namespaced
          names: {plural: gauges, kind: Gauge}
          versions:
          - name: v1
            served: true
            storage: true
            schema:
              openAPIV3Schema:
                type: object
                properties:
                  spec:
                    type: object
                    properties: {level: {type: integer, default: 1}}
        """

    @Test func `a new kind is served by every master, and by those that are left when the leader dies`() async throws {
        let cluster = try cluster()
        try Files.write(Self.definition, to: "\(cluster.folder)/gauge.yaml")
        try cluster.kubectl("apply", "-f", "gauge.yaml")
        try cluster.kubectl("wait", "--for=condition=established", "crd/gauges.example.com", "--timeout=30s")
        // Each command is a connection of its own: the gateway spreads them over the masters.
        for number in 0..<6 {
            let manifest = "apiVersion: example.com/v1\nkind: Gauge\nmetadata: {name: g\(number)}\nspec: {}\n"
            try Files.write(manifest, to: "\(cluster.folder)/object.yaml")
            try cluster.kubectl("create", "-f", "object.yaml")
        }
        let leader = try await cluster.leader()
        try cluster.tern("kill", leader)
        try await cluster.eventually("the objects are there without the old leader") {
            try cluster.json("gauges")["items"]?.elements.map { $0["spec", "level"] ?? 0 }
                == Array(repeating: 1, count: 6)
        }
        try cluster.tern("start", leader)
        try cluster.kubectl("delete", "crd/gauges.example.com", "--timeout=60s")
        try await cluster.eventually("the kind is gone") { try cluster.attempt("get", "gauges").status != 0 }
    }
}
