// An operator that users write, through the deaths of its masters: kopf's watches, peering and webhooks, and
// server-side apply by Python's official client. Each round, the leading master dies while the operator creates,
// changes and removes.
import API
import System
import Testing

extension ClusterTests {
    @Test(.enabled(if: PythonOperator.isPossible, "needs kopf; make test-all fetches it"))
    func `a Python operator serves its kind through ten kills of the leading master`() async throws {
        let cluster = try cluster()
        let program = try await startOperator()
        defer { program.end() }
        for round in 1...10 {
            let leader = try await cluster.leader()
            let manifest = "apiVersion: example.com/v1\nkind: Database\nmetadata: {name: d\(round)}\nspec: {}\n"
            try Files.write(manifest, to: "\(cluster.folder)/database.yaml")
            try databases("create", "-f", "database.yaml")
            if round > 1 { try databases("patch", "database", "d\(round - 1)", "--type=merge", "-p", Self.size(20)) }
            if round > 2 { try databases("delete", "database", "d\(round - 2)", "--wait=false") }
            try cluster.tern("kill", leader)
            try await follow(round)
            try cluster.tern("start", leader)
        }
        let refused = try cluster.attempt(
            "patch", "database", "d9", "-n", "databases", "--type=merge", "-p", Self.size(3))
        #expect(refused.status == 1)
        #expect(refused.output.contains("denied the request: a database cannot shrink from 20 to 3"))
        #expect(program.isRunning)
        try databases("delete", "databases", "--all", "--timeout=60s")
        program.end()
        for kind in ["validatingwebhookconfiguration", "mutatingwebhookconfiguration"] {
            try cluster.kubectl("delete", kind, "databases.example.com")
        }
        try cluster.kubectl("delete", "-f", "\(PythonOperator.manifests)/install.yaml", "--timeout=60s")
    }

    /// Installs the kind and the operator's account; returns when the operator's webhooks are registered.
    private func startOperator() async throws -> PythonOperator {
        let cluster = try cluster()
        try cluster.kubectl("apply", "-f", "\(PythonOperator.manifests)/install.yaml")
        try cluster.kubectl(
            "wait", "--for=condition=established", "crd/databases.example.com", "crd/clusterkopfpeerings.kopf.dev")
        try cluster.kubectl("apply", "-f", "\(PythonOperator.manifests)/peering.yaml")
        let program = try PythonOperator(cluster)
        try await cluster.eventually("the operator's webhooks") {
            try cluster.json("mutatingwebhookconfiguration", "databases.example.com")["webhooks"]?.elements.count == 1
                && cluster.json("validatingwebhookconfiguration", "databases.example.com")["webhooks"]?.elements.count
                    == 1
        }
        return program
    }

    /// The result of the operator's work on the requests of a round, which the webhook completed with the size 10.
    private func follow(_ round: Int) async throws {
        let cluster = try cluster()
        try await cluster.eventually("d\(round) is ready") {
            let database = try cluster.json("database", "d\(round)", "-n", "databases")
            return database["status", "phase"] == "Ready" && database["spec", "size"] == 10
        }
        guard round > 1 else { return }
        try await cluster.eventually("the new size of d\(round - 1)") {
            try cluster.json("configmap", "d\(round - 1)", "-n", "databases")["data", "size"] == "20"
        }
        guard round > 2 else { return }
        let deleted = "d\(round - 2)"
        try await cluster.eventually("\(deleted) is gone") {
            // Its objects go after it; a failed request prints an error, not an empty list.
            try cluster.kubectl("get", "databases,deployments", "-n", "databases", "-o", "name")
                .split(separator: "\n").allSatisfy { !$0.hasSuffix("/\(deleted)") }
        }
        #expect(try cluster.json("configmap", "\(deleted)-archive", "-n", "databases")["data", "size"] == "20")
    }

    private func databases(_ words: String...) throws {
        try cluster().shell("kubectl -n databases " + words.map { "'\($0)'" }.joined(separator: " "))
    }

    private static func size(_ size: Int) -> String { #"{"spec":{"size":\#(size)}}"# }
}
