// Machines whose addresses change, and machines that take the place of others.
import Operations
import TestSupport
import Testing

@Suite(
    .serialized,
    .enabled(if: TestCluster.isPossible, "needs root, the program beside the tests, and a kubectl on PATH"),
    .timeLimit(.minutes(5)))
struct MovedMachineTests {
    private func joins(_ text: String) -> [Substring] {
        text.split(separator: "\n").filter { $0.hasPrefix("  tern join ") }.map { $0.dropFirst(2) }
    }

    @Test func `a single master whose machine has a new address is told how it is found again, and a restored one too`()
        throws
    {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        _ = cluster.tern(1, "init --name m1 --advertise-address 10.99.0.1 @")
        cluster.start(1)
        #expect(joins(cluster.tern(1, "init @")).count == 2, "\(cluster.log(1))")
        let saved = cluster.tern(1, "backup \(cluster.folder)/backups @")
        let file = try #require(saved.split(separator: " ").last).filter { $0 != "\n" }
        cluster.stop(1)
        _ = cluster.run("sh -c 'ip addr flush dev lo; ip addr add 127.0.0.1/8 dev lo; ip addr add 10.99.0.7/32 dev lo'")
        cluster.start(1)
        let remedy = "tern init --advertise-address 10.99.0.7"
        #expect(Shell.succeeds("grep -q '\(remedy)' \(cluster.folder)/m1.log"), "\(cluster.log(1))")
        let doctor = cluster.tern(1, "doctor @")
        #expect(doctor.contains("has no address 10.99.0.1") && doctor.contains(remedy), "\(doctor)")
        #expect(cluster.tern(1, "init --advertise-address 10.99.0.8 @").contains("has no address 10.99.0.8"))

        #expect(cluster.tern(1, "init --advertise-address 10.99.0.7 @").contains("Start the master as root"))
        cluster.stop(1)
        cluster.start(1)
        // A machine may be master and worker.
        let beside = "\(cluster.folder)/1/etc/worker.env"
        let flags = "--name m1 --node-ip 10.99.0.1 --masters 10.99.0.1:6443,10.99.0.2:6443"
        _ = Shell.run("echo 'TERN_WORKER_FLAGS=\"\(flags)\"' > \(beside)")
        let moved = cluster.tern(1, "init @")
        let own = Shell.run("cat \(beside)")
        #expect(own.contains("--node-ip 10.99.0.7 --masters 10.99.0.7:6443,10.99.0.2:6443"), "\(own)")
        #expect(moved.contains("m1 is at 10.99.0.7 now") && moved.contains("s/--masters"), "\(moved) \(cluster.log(1))")
        #expect(joins(moved).allSatisfy { $0.contains("join 10.99.0.7:6443 ") } && joins(moved).count == 2)
        #expect(cluster.run("kubectl get namespace kube-system").contains("Active"))
        try followHint(moved, on: cluster)
        cluster.stop(1)

        let restored = cluster.tern(2, "restore \(file) --yes @")
        #expect(restored.contains("This master's address is 10.99.0.7"), "\(restored)")
        #expect(restored.contains("name is m1, as in the backup") && restored.contains("--name NAME"), "\(restored)")
        #expect(restored.contains("add --worker to 'tern init'"), "\(restored)")
        cluster.start(2)
        #expect(joins(cluster.tern(2, "init @")).count == 2, "\(cluster.log(2))")
    }

    @Test func `a master that listened on one address is restored at another and listens there`() throws {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        _ = cluster.tern(1, "init --name m1 --advertise-address 10.99.0.1 @ -- --bind-address 10.99.0.1")
        cluster.start(1)
        #expect(joins(cluster.tern(1, "init @")).count == 2, "\(cluster.log(1))")
        let saved = cluster.tern(1, "backup \(cluster.folder)/backups @")
        let file = try #require(saved.split(separator: " ").last).filter { $0 != "\n" }
        cluster.stop(1)
        let restored = cluster.tern(2, "restore \(file) --yes --advertise-address 10.99.0.2 @")
        let settings = Shell.run("cat \(cluster.folder)/2/etc/master.env")
        try #require(settings.contains("--bind-address 10.99.0.2"), "\(restored) \(settings)")
        cluster.start(2)
        #expect(joins(cluster.tern(2, "init @")).count == 2, "\(cluster.log(2))")
    }

    /// Does on a worker what the master's operator is told.
    private func followHint(_ printed: String, on cluster: InstalledCluster) throws {
        let lines = printed.split(separator: "\n").map { $0.drop { $0 == " " } }
        let edit = try #require(lines.first { $0.hasPrefix("sed ") })
        let settings = "\(cluster.folder)/worker.env"
        let flags = "--name w1 --masters 10.99.0.1:6443,10.99.0.2:6443"
        _ = Shell.run("echo 'TERN_WORKER_FLAGS=\"\(flags) --overlay vxlan\"' > \(settings)")
        #expect(Shell.run(String(edit.replacing("/etc/tern/worker.env", with: settings))) == "")
        let changed = Shell.run("cat \(settings)")
        #expect(changed == "TERN_WORKER_FLAGS=\"--name w1 --masters 10.99.0.7:6443 --overlay vxlan\"\n")
        #expect(lines.contains("systemctl restart tern-worker"))
    }

    @Test func `a machine takes the place of a dead master, and one of three masters gets another address`() throws {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        _ = cluster.run("sh -c 'for n in 4 5; do ip addr add 10.99.0.$n/24 dev lo; done'")
        _ = cluster.tern(1, "init --name m1 --advertise-address 10.99.0.1 @ -- --bind-address 10.99.0.1")
        cluster.start(1)
        let join = try #require(joins(cluster.tern(1, "init @")).first, "\(cluster.log(1))")
        for machine in [2, 3] {
            _ = cluster.follow(join, on: machine)
            cluster.start(machine)
            #expect(cluster.hasVoters(machine), "\(cluster.log(machine))")
        }
        let words = join.split(separator: " ").dropFirst().joined(separator: " ")
        let other = "\(words) --name m3 --advertise-address 10.99.0.4 --replace -y @ -- --bind-address 10.99.0.4"
        #expect(cluster.tern(4, other).contains("a master m3 runs at 10.99.0.3"))
        // A master that only the joining machine cannot reach is alive.
        let filter =
            "table ip wall { chain in { type filter hook input priority 0; ip daddr 10.99.0.3 tcp dport 6443 drop; }; }"
        #expect(cluster.run("nft '\(filter)'") == "")
        let unseen = cluster.tern(4, other)
        #expect(unseen.contains("the master m3 at 10.99.0.3 runs") && cluster.hasVoters(3), "\(unseen)")
        _ = cluster.run("nft delete table ip wall")
        cluster.stop(3, "KILL")
        let replaced = cluster.tern(4, other)
        #expect(replaced.contains("is no member any more"), "\(replaced)")
        cluster.start(4)
        #expect(cluster.hasVoters(3), "\(cluster.log(4))")

        #expect(cluster.tern(2, "init --advertise-address 10.99.0.5 @").contains("Start the master as root"))
        cluster.stop(2)
        cluster.start(2)
        let moved = cluster.tern(2, "init @")
        #expect(
            moved.contains("m2 is at 10.99.0.5 now") && !moved.contains("s/--masters"), "\(moved) \(cluster.log(2))")
        #expect(joins(moved).allSatisfy { $0.contains("10.99.0.5:6443") && !$0.contains("10.99.0.2:") }, "\(moved)")
    }

    @Test func `a worker without an address of its operator takes the machine's at each start`() {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        let worker = "worker --name w1 --data-dir \(cluster.folder)/w1 --masters 10.99.0.200:6443 --join-only"
        let address = "\(cluster.folder)/w1/address"
        for number in [7, 8] {
            _ = cluster.run("sh -c 'ip addr flush dev lo; ip addr add 10.99.0.\(number)/24 dev lo'")
            #expect(cluster.run("\(TernProgram.command) \(worker)") == "")
            #expect(Shell.run("cat \(address)") == "10.99.0.\(number)")
        }
        // The network may come later than the worker.
        _ = cluster.run("ip addr flush dev lo")
        #expect(cluster.run("\(TernProgram.command) \(worker)") == "")
        #expect(Shell.run("cat \(address)") == "10.99.0.8")
    }

    @Test func `a worker is told which masters answer it`() {
        let some = Diagnosis.mastersOfWorker([("10.0.0.1:6443", true), ("10.0.0.2:6443", false)])
        #expect(some.map { $0.trouble == nil } == [true, false])
        let none = Diagnosis.mastersOfWorker([("10.0.0.1:6443", false), ("10.0.0.2:6443", false)])
        #expect(none.count == 1 && none[0].trouble?.contains("10.0.0.1:6443, 10.0.0.2:6443") == true)
    }
}
