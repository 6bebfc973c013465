// Three masters with a planted trap: an object stops two leaders, and the third sets it aside.
import TestSupport
import Testing

@Suite(.enabled(if: TernProgram.path != nil && Shell.has("kubectl"), "needs the program beside the tests, and kubectl"))
struct SetAsideTests {
    private let folder = Shell.temporaryDirectory()
    private let network = "127.\(Int.random(in: 128..<192)).\(Int.random(in: 0..<256))"

    private func run(_ command: String) -> String {
        Shell.run("cd \(folder) && export KUBECONFIG=\(folder)/config KUBECACHEDIR=\(folder)/cache && \(command)")
    }

    private func start(_ n: Int) -> ChildProcess {
        let members = (1...3).map { "m\($0)=https://\(network).\($0):2380" }.joined(separator: ",")
        return ChildProcess(
            "exec env TERN_PLANTED_TRAP=default SWIFT_BACKTRACE=enable=no \(TernProgram.command) master --name m\(n) "
                + "--data-dir m\(n) --pki-dir pki --advertise-address \(network).\(n) --bind-address \(network).\(n) "
                + "--initial-cluster \(members) --stall-timeout 3s", in: folder, log: "m\(n).log")
    }

    @Test(.timeLimit(.minutes(5))) func `an object that stops two leaders is set aside until it is deleted`()
        async throws
    {
        var masters = (1...3).map(start)
        defer {
            for master in masters { master.end("KILL") }
            Shell.remove(folder)
        }
        func expect(_ command: String, shows text: String) async throws {
            try await eventually("\(command) shows \(text)", logs: folder) {
                for n in masters.indices where masters[n].isGone { masters[n] = start(n + 1) }
                return run(command).contains(text)
            }
        }
        let login = "kubeconfig --pki-dir pki --server https://\(network).1:6443 --user root --group system:masters"
        try await expect(
            "\(TernProgram.command) \(login) > config && kubectl get serviceaccounts -o name", shows: "/default")
        for (command, name) in [("create deployment", "crash"), ("create deployment", "overflow"), ("run", "stall")] {
            try await expect(
                "kubectl \(command) \(name) --image a; kubectl get deployments,pods -o name", shows: "/\(name)")
            try await expect("kubectl get events --field-selector reason=SetAside", shows: "default/\(name) alone")
            #expect(run("cat m?.log | grep 'gives way' | grep -c default/\(name)") == "2\n")
        }
        try await expect(
            "kubectl create deployment good --image a; kubectl get events | grep FailedScheduling", shows: "pod/good-")
        try await expect(
            "\(TernProgram.command) doctor --pki-dir pki --server \(network).1:6443",
            shows: "scheduler: it has set aside default/stall")
        try await expect("kubectl get --raw /metrics", shows: #"tern_loop_troubles{state="set-aside"} 3"#)
        try await expect("kubectl delete --ignore-not-found pod/stall deployment/overflow && echo gone", shows: "gone")
        try await expect("kubectl get --raw /metrics", shows: #"tern_loop_troubles{state="set-aside"} 1"#)
        try await expect("kubectl delete --raw /tern/set-aside && echo cleared", shows: "cleared")
        try await expect(
            "[ $(cat m?.log | grep 'gives way' | grep -c default/crash) -gt 2 ] && echo again", shows: "again")
    }
}
