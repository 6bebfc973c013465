// `tern join --secret-file` on masters without systemd. `make test-install WHAT=rented` runs it on installed machines.
import TestSupport
import Testing

@Suite(
    .enabled(if: TestCluster.isPossible, "needs root, the program beside the tests, and a kubectl on PATH"),
    .timeLimit(.minutes(10)))
struct SecretJoinTests {
    private static let masters: String = "10.99.0.1,10.99.0.2,10.99.0.3"
    private let cluster = InstalledCluster()

    private func words(
        _ machine: Int, secret: String = "secret", masters: String = masters, more: String = ""
    ) -> String {
        "join \(masters) --secret-file \(cluster.folder)/\(secret) --name m\(machine) --advertise-address "
            + "10.99.0.\(machine) \(more) \(cluster.places(machine)) -- --bind-address 10.99.0.\(machine)"
    }

    private func begin(_ words: String, log: String) -> ChildProcess {
        ChildProcess("exec " + cluster.inside("\(TernProgram.command) \(words)"), in: cluster.folder, log: log)
    }

    private func require(_ text: String, in log: String) throws {
        let path: String = "\(cluster.folder)/\(log)"
        try #require(Shell.succeeds("grep -q '\(text)' \(path)"), "\(Shell.run("cat \(path)"))")
    }

    /// `saved` is the same secret as Windows saves it.
    private func makeSecrets() {
        let make: String = "\(TernProgram.command) token secret"
        let script: String = """
            cd \(cluster.folder); \(make) >secret; \(make) >other; \(make) --workers-of - <secret >workers
            cut -c1-44 secret >short; printf '\\357\\273\\277%s\\r\\n' $(cat secret) >saved
            """
        #expect(Shell.run(script) == "")
    }

    @Test func `a wrong secret or list is refused, and changes nothing`() {
        defer { cluster.remove() }
        makeSecrets()
        let refusals: [(words: String, reason: String)] = [
            (words(1, secret: "short"), "it has 124 bits, and needs 128"),
            (words(1, secret: "workers"), "the workers' secret makes no master"),
            (words(1, masters: "10.99.1.1,10.99.1.2", more: "--timeout 1s"), "Waiting: this machine has none of"),
            (words(1, masters: "10.99.1.1,10.99.1.2", more: "--timeout 1s"), "Error: this machine has none of"),
            (words(77, masters: "10.99.0.77,10.99.0.2", more: "--worker"), "has no address 10.99.0.77"),
            (words(77, secret: "workers", masters: "10.99.1.1"), "has no address 10.99.0.77"),
            (words(1, masters: "10.99.0.1,10.99.0.1:6443"), "a master is listed twice"),
            (words(1, masters: "10.99.0.1,10.99.0.2:7443"), "listed with the API's port, 6443"),
            (words(1) + " --no-such-flag", "--no-such-flag"), (words(1, more: "--replace"), "and no --replace"),
            (words(1, more: "--dry-run"), "becomes a master of their cluster")
        ]
        for refusal in refusals {
            let answer: String = cluster.tern(1, refusal.words)
            #expect(answer.contains(refusal.reason), "\(answer)")
        }
        #expect(Shell.run("test -e \(cluster.folder)/1 || echo untouched") == "untouched\n")
    }

    @Test func `the same command makes one cluster, which answers to the secret only until all masters have joined`()
        throws
    {
        defer { cluster.remove() }
        makeSecrets()
        try found()
        try requireEnd()
    }

    private func found() throws {
        let second = begin(words(2, secret: "saved", masters: "10.99.0.3,10.99.0.2:6443,10.99.0.1"), log: "2.log")
        let first = begin(words(1), log: "1.log")
        defer { for command in [first, second] { command.end("KILL") } }
        try require("10.99.0.3:6443 does not answer", in: "1.log")
        #expect(cluster.tern(1, words(1)).contains("another 'tern join' runs"))
        for (words, obstacle) in [
            (words(3, secret: "other"), "has another secret"),
            (words(3, masters: "10.99.0.1,10.99.0.3"), "was given other masters")
        ] {
            let wrong = begin(words, log: "wrong.log")
            defer { wrong.end("KILL") }
            try require("10.99.0.3:6443 \(obstacle)", in: "1.log")
        }
        #expect(!first.isGone && Shell.run("ls \(cluster.folder)/1/data") == "")
        let third = begin(words(3), log: "3.log")
        defer { third.end("KILL") }
        // Without systemd the command ends before the master runs, as after a crash.
        try require("then repeat this command", in: "1.log")
        cluster.start(1)
        #expect(cluster.tern(1, words(1)).contains("The secret ends when"), "\(cluster.log(1))")
        try requireTwoHours()
        try restoreCopy()
        for machine in [2, 3] {
            try require("Start the master as root", in: "\(machine).log")
            cluster.start(machine)
        }
        try #require(cluster.hasVoters(3), "\(cluster.log(2))")
    }

    private func restoreCopy() throws {
        #expect(cluster.run("ip addr add 10.99.0.4/24 dev lo") + cluster.run("ip addr add 10.99.0.5/24 dev lo") == "")
        let saved: String = cluster.tern(1, "backup \(cluster.folder)/backups --keep 1 @")
        let file: String = try #require(saved.split(separator: " ").last).filter { $0 != "\n" }
        #expect(cluster.tern(4, "restore \(file) --advertise-address 10.99.0.4 --yes @").contains("This is a copy"))
        cluster.start(4)
        defer { cluster.stop(4) }
        let joining = begin(words(5, masters: "10.99.0.4,10.99.0.5"), log: "5.log")
        defer { joining.end("KILL") }
        try require("10.99.0.4:6443 runs a master that does not know this secret", in: "5.log")
        #expect(!cluster.tern(4, "token list @").contains("' secret"))
    }

    private func requireTwoHours() throws {
        let tokens: [Substring] = cluster.tern(1, "token list @").split(separator: "\n")
        let id: Substring = try #require(tokens.first { $0.contains("the masters' secret") }).prefix(6)
        let token: String = "kubectl -n kube-system get secret bootstrap-token-\(id)"
        let times: String = "-o 'go-template={{.metadata.creationTimestamp}} {{.data.expiration | base64decode}}'"
        let minutes = "read a b; echo $((($(date -d $b +%s) - $(date -d $a +%s) + 150) / 300 * 5))"
        #expect(Shell.run("\(cluster.inside("\(token) \(times)")) | { \(minutes); }") == "120\n")
    }

    private func requireEnd() throws {
        let proofs: String = cluster.inside("kubectl -n kube-system get configmaps -o name")
        try #require(Shell.succeeds("test $(\(proofs) | grep -c tern-proof-) = 1"))
        for machine in [1, 2] { #expect(cluster.tern(machine, words(machine)).contains("the cluster has 3 masters")) }
        let tokens: String = cluster.tern(1, "token list @")
        #expect(!tokens.contains("the masters' secret"), "a repeated command must not renew the secret")
        #expect(tokens.contains("the workers' secret"))

        cluster.stop(1, "KILL")
        Shell.remove("\(cluster.folder)/1")
        let reinstalled = begin(words(1), log: "again.log")
        try require("10.99.0.2:6443 runs a master that does not know this secret", in: "again.log")
        reinstalled.end("KILL")
        let late: String = cluster.tern(1, words(1, more: "--timeout 2s"))
        #expect(late.contains("'tern replace NAME'") && Shell.run("ls \(cluster.folder)/1/data") == "", "\(late)")
        for name in ["--control-plane-endpoint", "--api-address"] {
            let alone: String = cluster.tern(1, words(1, masters: "10.99.0.1", more: "\(name) 10.99.0.2 --timeout 2s"))
            #expect(alone.contains("A cluster answers at 10.99.0.2:6443 already"), "\(alone)")
            #expect(Shell.run("ls \(cluster.folder)/1/data") == "")
        }
    }
}
