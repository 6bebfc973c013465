// Helm with the chart of Clients/notes: a definition, an object of it, hooks that call the API, waiting for workloads.
import API
import System
import TestSupport
import Testing

extension ClusterTests {
    private static let helmProgram = Shell.find("helm")

    @Test(.enabled(if: helmProgram != nil, "needs Helm; make test-all fetches it"))
    func `Helm installs, upgrades, rolls back and removes a chart with a definition and hooks`() async throws {
        let cluster = try cluster()
        let chart = "\(TestCluster.clients)/notes"
        try helm("install", "demo", chart, "--create-namespace", "--wait", "--timeout=60s")
        #expect(try notes("job", "demo-prepare")["status", "succeeded"] == 1)
        #expect(try notes("deployment", "demo")["status", "readyReplicas"] == 2)

        try helm(
            "upgrade", "--install", "demo", chart, "--set=image=tern.local/web:2,replicas=3", "--wait", "--timeout=60s")
        #expect(try notes("deployment", "demo")["status", "updatedReplicas"] == 3)
        // Written by the hook after the upgrade.
        #expect(try notes("note", "demo")["spec"] == ["text": "tern.local/web:2", "revision": 2])
        #expect(try helm("test", "demo", "--logs").contains("version 2"))

        // Its pods are never ready.
        let failed = try attemptHelm("upgrade", "demo", chart, "--set=ready=/absent", "--wait", "--timeout=3s")
        #expect(failed.status == 1)
        #expect(try helm("status", "demo").contains("STATUS: failed"))
        try helm("rollback", "demo", "1", "--wait", "--timeout=60s")
        #expect(try notes("deployment", "demo")["status", "readyReplicas"] == 2)
        #expect(try helm("test", "demo", "--logs").contains("version 1"))

        try helm("uninstall", "demo", "--wait", "--timeout=60s")
        #expect(
            try notes("deployment,service,serviceaccount,role,note", "-l", "app.kubernetes.io/name=notes")["items"]
                == [])
        // Helm keeps definitions.
        try cluster.kubectl("delete", "crd", "notes.notes.example.com", "--timeout=60s")
        try cluster.kubectl("delete", "namespace", "notes", "--timeout=60s")
    }

    private func notes(_ words: String...) throws -> JSON {
        try JSON.parse(Array(try cluster().shell("kubectl get -n notes -o json " + words.joined(separator: " ")).utf8))
    }

    private func attemptHelm(_ words: String...) throws -> SubprocessResult {
        try cluster().attempt(program: [try #require(Self.helmProgram), "--namespace=notes"] + words)
    }

    @discardableResult
    private func helm(_ words: String...) throws -> String {
        try cluster().output(of: [try #require(Self.helmProgram), "--namespace=notes"] + words)
    }
}
