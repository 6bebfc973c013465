// kubectl as people use it: apply, get, delete. A command that succeeded must have had its effect; one that failed with
// an error is repeated, as a person would.
import Drill
import ChaosCore
import Synchronization
import System

final class Kubectl: Workload {
    static let name = "kubectl"
    private static let object = "kubectl"
    private static let roundsPerDelete = 4
    /// After a change that failed, its request may still be executed for so long, by a master that was frozen.
    private static let doubtMilliseconds = 45_000
    private struct State {
        var doubtfulUntil = 0
        var commands = 0
        var refused = 0
        var findings = Findings()
    }
    private let site: WorkSite
    private let program: String
    private let state = Mutex(State())

    init(_ site: WorkSite) throws {
        self.site = site
        let own = "\(site.cluster.folder)/.tern/bin/kubectl"
        guard let found = Files.exists(own) ? own : Subprocess.find("kubectl") else {
            throw ChaosError("there is no kubectl: leave out the workload kubectl")
        }
        program = found
    }

    /// Runs a command on the workload's namespace.
    private func kubectl(_ words: String...) async throws -> (output: String, hasSucceeded: Bool) {
        let access = ["--kubeconfig", "\(site.cluster.folder)/.tern/kubeconfig", "-n", WorkSite.namespace]
        let result = try await site.cluster.attempt([program] + access + ["--request-timeout=20s"] + words)
        state.withLock { state in
            state.commands += 1
            if result.status != 0 { state.refused += 1 }
        }
        return (result.output, result.status == 0)
    }

    func prepare() async throws {
        let (output, hasSucceeded) = try await kubectl("delete", "configmap", Self.object, "--ignore-not-found")
        guard hasSucceeded else { throw ChaosError("kubectl delete: \(output)") }
    }

    func run() async {
        var value = 0
        while !Task.isCancelled {
            value += 1
            do { try await work(value) } catch {
                if !Task.isCancelled { fail("a command did not end: \(error)") }
            }
            guard await pause(700) else { return }
        }
    }

    private func work(_ value: Int) async throws {
        let file = "\(site.cluster.work)/kubectl.yaml"
        let manifest = """
            apiVersion: v1
            kind: ConfigMap
            metadata: {name: \(Self.object)}
            data: {value: "\(value)"}

            """
        try Files.write(manifest, to: file)
        guard try await kubectl("apply", "-f", file).hasSucceeded else { return doubt() }
        let shown = try await kubectl("get", "configmap", Self.object, "-o", "jsonpath={.data.value}")
        if shown.hasSucceeded, shown.output != "\(value)" {
            fail("get shows '\(shown.output)' after apply of \(value)")
        }
        if shown.output.contains("(NotFound)") { fail("get does not find the object after apply of \(value)") }
        guard value % Self.roundsPerDelete == 0 else { return }
        guard try await kubectl("delete", "configmap", Self.object).hasSucceeded else { return doubt() }
        if try await kubectl("get", "configmap", Self.object).hasSucceeded { fail("get finds the object after delete") }
    }

    private func doubt() {
        let now = site.journal.now
        state.withLock { $0.doubtfulUntil = now + Self.doubtMilliseconds }
    }

    private func fail(_ text: String) {
        let now = site.journal.now
        state.withLock { if now >= $0.doubtfulUntil { $0.findings.add(now, Self.object, text) } }
    }

    func check() async throws -> [Check] {
        state.withLock { state in
            [
                Check(
                    name: "kubectl", summary: "\(state.commands) commands, \(state.refused) ended with an error",
                    findings: state.findings)
            ]
        }
    }
}
