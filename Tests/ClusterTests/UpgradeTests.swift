// All programs of a cluster are replaced, host by host, while clients use it; then its workers crash. `make test` does
// this with today's program on both sides. `make test-system NAME=upgrade` begins with the previous release, which
// TERN_RELEASED names.
import API
import Glibc
import TestSupport
import Testing

@Suite(
    .serialized,
    .enabled(if: TestCluster.isPossible, "needs root, the program beside the tests, and a kubectl on PATH"),
    .timeLimit(.minutes(15)))
struct UpgradeTests {
    private static let released = getenv("TERN_RELEASED").map { String(cString: $0) }

    @Test func `every host gets another program, and clients lose nothing`() async throws {
        let new = try #require(TernProgram.path)
        let cluster = try TestCluster(program: Self.released ?? new)
        do {
            try cluster.up()
            let service = try await Service(cluster)
            let load = try UpgradeLoad(folder: cluster.folder)
            try await load.start()
            try cluster.replaceProgram(with: new)
            try await roll(cluster)
            let troubles = try await load.stop()
            #expect(troubles.isEmpty, "\(troubles.joined(separator: "\n"))")
            try await service.check()
            for worker in ["w1", "w2"] {
                let before = try service.answers().count
                try cluster.tern("host", worker, "--", "sh", "-c", Self.killWorker)
                // Longer than a worker's start lasts.
                try await cluster.eventually("requests after a crash") { try service.answers().count > before + 40 }
            }
            try await service.check()
            try await cluster.eventually("every member answers with the new program") {
                try cluster.tern("upgrade", "plan").contains("nothing is left to do")
            }
        } catch { Issue.record("\(error)") }
        try cluster.remove()
    }

    /// In the order of `tern upgrade plan`: the leader is the last master, workers follow.
    private func roll(_ cluster: TestCluster) async throws {
        let leader = try await cluster.leader()
        for host in ["m1", "m2", "m3"].filter({ $0 != leader }) + [leader, "w1", "w2"] {
            try cluster.tern("restart", host)
        }
    }

    /// Kills the program at once; its containers go on.
    private static let killWorker = """
        for p in /proc/[0-9]*; do
          [ "$(tr '\\0' '\\n' < $p/cmdline 2>/dev/null | sed -n 2p)" = worker ] && kill -9 ${p#/proc/}
        done; true
        """

    /// A Service with two pods, and a pod that sends it one request after another.
    private struct Service {
        let cluster: TestCluster

        init(_ cluster: TestCluster) async throws {
            self.cluster = cluster
            try cluster.kubectl("create", "deployment", "web", "--image=tern.local/web:1", "--replicas=2")
            try cluster.kubectl("expose", "deployment", "web", "--port=80", "--target-port=8080")
            try cluster.kubectl("rollout", "status", "deployment/web", "--timeout=60s")
            // By name, so that each request begins with a DNS query.
            let script = """
                until wget -qO- http://web/ >/dev/null 2>&1; do sleep 0.1; done
                while :; do said=$(wget -O- http://web/ 2>&1) && echo ok || echo "$?" $said; sleep 0.05; done
                """
            try cluster.kubectl(
                "run", "asking", "--image=tern.local/tools:1", "--restart=Never", "--command", "--", "sh", "-c", script)
            try await cluster.eventually("requests to the Service") { try answers().contains("ok") }
        }

        func answers() throws -> [Substring] {
            try cluster.kubectl("logs", "asking", "--tail=-1").split(separator: "\n")
        }

        func check() async throws {
            let before = try answers()
            let failures = before.filter { $0 != "ok" }
            #expect(failures.isEmpty, "\(failures.count) of \(before.count) requests failed")
            try await cluster.eventually("requests after the upgrade") { try answers().count > before.count }
            let restarts = try cluster.kubectl(
                "get", "pods", "-o", "jsonpath={.items[*].status.containerStatuses[*].restartCount}")
            #expect(restarts.split(separator: " ").allSatisfy { $0 == "0" }, "containers restarted: \(restarts)")
        }
    }
}
