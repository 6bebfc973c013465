// Commands that an operator breaks off at any moment and repeats: they end in the same state as one that ran through.
import Foundation
import System
import TestSupport
import Testing

@Suite(
    .serialized,
    .enabled(if: TestCluster.isPossible, "needs root, the program beside the tests, and a kubectl on PATH"),
    .timeLimit(.minutes(10)))
struct InterruptedCommandTests {
    /// Seconds after which Ctrl-C comes; the longest ones let most commands end.
    private static let moments = [0.03, 0.06, 0.1, 0.15, 0.2, 0.3, 0.4, 0.6, 0.9, 1.4, 2]

    /// The output of the last call, which is not broken off.
    private func insist(_ cluster: InstalledCluster, _ machine: Int, _ words: String) -> String {
        breakOff(cluster, machine, words)
        return cluster.tern(machine, words)
    }

    private func breakOff(_ cluster: InstalledCluster, _ machine: Int, _ words: String) {
        for moment in Self.moments {
            let command = "timeout -s INT \(moment) \(TernProgram.command) \(words)"
            _ = cluster.run(command.replacing("@", with: cluster.places(machine)))
        }
    }

    private func joins(_ text: String) -> [Substring] {
        text.split(separator: "\n").filter { $0.hasPrefix("  tern join ") }.map { $0.dropFirst(7) }
    }

    @Test func `init, join and restore are broken off at growing times, and repeated`() throws {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        let first = "init --name m1 --advertise-address 10.99.0.1 @ -- --bind-address 10.99.0.1"
        breakOff(cluster, 1, first)
        if !Files.exists("\(cluster.folder)/1/etc/master.env") { _ = cluster.tern(1, first) }
        cluster.start(1)
        let commands = joins(insist(cluster, 1, first))
        try #require(commands.count == 2, "\(cluster.log(1))")

        let worker = insist(cluster, 2, "\(commands[1]) --name w2 --advertise-address 10.99.0.2 @")
        #expect(worker.contains("Start the worker as root"), "\(worker)")
        let requests = cluster.run("kubectl get csr -o jsonpath={.items[*].spec.signerName}")
        #expect(requests.components(separatedBy: "kube-apiserver-client-kubelet").count == 2, "\(requests)")

        let second = "\(commands[0]) --name m3 --advertise-address 10.99.0.3 @ -- --bind-address 10.99.0.3"
        let joined = insist(cluster, 3, second)
        #expect(joined.contains("Start the master as root"), "\(joined)")
        // As if Ctrl-C had come between writing the settings and recording that.
        let progress = "\(cluster.folder)/3/data/join-progress"
        try Files.write(try Files.text(progress).replacing("joined", with: "begun"), to: progress, mode: 0o600)
        let resumed = cluster.tern(3, second)
        #expect(resumed.contains("Start the master as root"), "\(resumed)")
        cluster.start(3)
        #expect(cluster.hasVoters(2), "\(cluster.log(3))")
        let again = cluster.tern(3, second)
        #expect(again.contains("m3 is ready; the cluster has 2 masters"), "\(again)")
        try restore(cluster)
    }

    @Test func `the development cluster comes up however often its start was broken off`() throws {
        let cluster = try TestCluster()
        do {
            for moment in Self.moments {
                try cluster.shell("timeout -s INT \(moment) \(cluster.binary) up || true")
            }
            try cluster.up()
            #expect(try cluster.kubectl("get", "nodes", "--no-headers").split(separator: "\n").count == 2)
            // A bridge that borrows the address of a port changes it when a fault exchanges that port.
            let links = try cluster.shell("ip -n tern-\(cluster.hash)-sw -brief link").split(separator: "\n")
            let addresses = links.map { $0.split(separator: " ")[2] }
            #expect(addresses.count > 5 && Set(addresses).count == addresses.count, "\(links)")
        } catch { Issue.record("\(error)") }
        try cluster.remove()
    }

    @Test func `the development cluster comes up with a network that was left half made`() throws {
        let cluster = try TestCluster()
        do {
            let hash = cluster.hash
            // A namespace's file without its mount; a bridge and a host's link without addresses.
            try cluster.shell(
                """
                touch /run/netns/tern-\(hash)-m1 && ip netns add tern-\(hash)-sw && ip netns add tern-\(hash)-w1 &&
                ip -n tern-\(hash)-sw link add br0 type bridge forward_delay 0 &&
                ip -n tern-\(hash)-sw link add w1 type veth peer name eth0 netns tern-\(hash)-w1
                """)
            try cluster.up()
            #expect(try cluster.shell("ip -n tern-\(hash)-w1 address show eth0").contains("10.89.0.21/"))
            #expect(try cluster.kubectl("get", "nodes", "--no-headers").split(separator: "\n").count == 2)
        } catch { Issue.record("\(error)") }
        try cluster.remove()
    }

    private func restore(_ cluster: InstalledCluster) throws {
        _ = cluster.run("kubectl create namespace shop")
        let saved = cluster.tern(1, "backup \(cluster.folder)/backups @")
        let file = try #require(saved.split(separator: " ").last).filter { $0 != "\n" }
        for machine in [1, 3] { cluster.stop(machine) }
        let restored = insist(cluster, 1, "restore \(file) --yes @")
        #expect(restored.contains("restored"), "\(restored)")
        #expect(Shell.run("ls \(cluster.folder)/1/data | grep -c restoring") == "0\n[exit 1]\n")
        cluster.start(1)
        #expect(joins(cluster.tern(1, "init @")).count == 2, "\(cluster.log(1))")
        #expect(cluster.run("kubectl get namespace shop").contains("Active"))
    }
}
