// Join commands and masters whose keys are older than the cluster's, on masters without systemd.
import TestSupport
import Testing

@Suite(
    .enabled(if: TestCluster.isPossible, "needs root, the program beside the tests, and a kubectl on PATH"),
    .timeLimit(.minutes(10)))
struct OutdatedKeyTests {
    private let cluster = InstalledCluster()

    private func access(_ machine: Int) -> String {
        "--pki-dir \(cluster.folder)/\(machine)/data/pki --server 10.99.0.\(machine):6443"
    }

    private func keys(_ words: String, on machine: Int = 1) -> String {
        cluster.tern(machine, "keys \(words) \(access(machine))")
    }

    private func newCommand() throws -> Substring {
        let printed = cluster.tern(1, "init @")
        return try #require(printed.split(separator: "\n").first { $0.contains("--identity-key") }, "\(printed)")
    }

    private func expectRefusal(_ output: String, _ words: String) {
        #expect(output.contains(words) && output.contains("[exit 1]"), "\(output)")
    }

    @Test func `neither a join nor an outdated master brings a replaced key back`() throws {
        defer { cluster.remove() }
        let folder = cluster.folder
        _ = cluster.tern(1, "init --name m1 --advertise-address 10.99.0.1 @ -- --bind-address 10.99.0.1")
        cluster.start(1)
        let first = try newCommand()
        _ = Shell.run("cp \(folder)/1/data/pki/sa.key \(folder)/old.key")
        _ = keys("replace service-accounts")
        try #require(keys("finish service-accounts --yes").contains("is replaced"), "\(cluster.log(1))")
        expectRefusal(cluster.follow(first, on: 2), "m1 has other service-accounts keys")
        #expect(Shell.run("find \(folder)/2 -type f") == "")

        // The keys of stored values change between a join and its repetition.
        let second = try newCommand()
        #expect(cluster.follow(second, on: 2).contains("Start the master as root"))
        #expect(cluster.tern(1, "encryption rotate @").contains("added key2"))
        expectRefusal(cluster.follow(second, on: 2), "m1 has another encryption.yaml")
        let joined = cluster.follow(try newCommand(), on: 2, "--replace --yes")
        try #require(joined.contains("Start the master as root"), "\(joined)")

        // The new master gets the replaced key, as from a join of an earlier build.
        _ = Shell.run("cd \(folder); cp old.key 2/data/pki/sa.key; rm -f 2/data/pki/sa.replaced")
        cluster.start(2)
        try #require(cluster.hasVoters(2), "\(cluster.log(2))")
        expectRefusal(keys("replace service-accounts", on: 2), "run 'tern keys finish service-accounts' on m1")
        let status = keys("status")
        let remedy = try #require(status.firstMatch(of: /m2 has other keys: 'tern keys (.*)'/), "\(status)").output.1
        let repaired = keys("\(remedy) --yes")
        #expect(repaired.contains("master m2") && !repaired.contains("[exit"), "\(repaired)")
        #expect(Shell.run("cmp \(folder)/1/data/pki/sa.key \(folder)/2/data/pki/sa.key") == "")
    }
}
