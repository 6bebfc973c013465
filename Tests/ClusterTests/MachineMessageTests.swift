// Mistakes of operators, and the messages that name their cause.
import API
import Operations
import System
import TestSupport
import Testing

@Suite(.serialized, .enabled(if: TestCluster.isPossible, "needs root, the program beside the tests, and a kubectl"))
struct MachineMessageTests {
    @Test func `init on a worker founds no second cluster`() throws {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        try Files.makeDirectory("\(cluster.folder)/1/etc")
        try Files.write(ServiceFlags(.worker, flags: ["--name", "w1"]).text(), to: "\(cluster.folder)/1/etc/worker.env")
        let output = cluster.tern(1, "init --name m1 --advertise-address 10.99.0.1 @")
        #expect(output.contains("tern token create --join master"), "\(output)")
        #expect(!Files.exists("\(cluster.folder)/1/etc/master.env"))
    }

    @Test func `init on data without settings names the commands that go on`() throws {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        try Files.makeDirectory("\(cluster.folder)/1/data/store")
        try Files.write("", to: "\(cluster.folder)/1/data/store/state.sqlite")
        let output = cluster.tern(1, "init --name m1 --advertise-address 10.99.0.1 @")
        #expect(output.contains("tern restore ") && output.contains("tern remove m1 --local"), "\(output)")
    }

    @Test func `a restore of a missing file names it and makes no directory`() {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        let output = cluster.tern(1, "restore \(cluster.folder)/nofile @")
        #expect(output.contains("nofile: no such file"), "\(output)")
        #expect(!Files.exists("\(cluster.folder)/1/data"))
    }

    @Test func `a second tern up names the first one and changes nothing`() throws {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        try Files.makeDirectory("\(cluster.folder)/.tern")
        let output = cluster.run("env -C \(cluster.folder) flock .tern/lock \(TernProgram.command) up")
        #expect(output.contains("another 'tern up' runs in \(cluster.folder)"), "\(output)")
        #expect(Files.names(in: "\(cluster.folder)/.tern") == ["lock"])
    }

    @Test(arguments: ["it's a, clone", "a:b", "a\\b", "a\"b"])
    func `tern up refuses a directory whose path containerd cannot use`(name: String) throws {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        let clone = "\(cluster.folder)/\(name)"
        try Files.makeDirectory("\(clone)/.tern")
        // The lock keeps a cluster from starting if the refusal is missing.
        let program = try #require(TernProgram.path)
        let result = try Subprocess.attempt(["env", "-C", clone, "flock", ".tern/lock", program, "up"])
        #expect(result.status != 0)
        #expect(result.output.contains("cannot stand in \(clone): containerd cannot use a path"), "\(result.output)")
    }

    @Test func `the doctor finds a missing default route before the machine has joined`() {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        let output = cluster.run("env -C \(cluster.folder) \(TernProgram.command) doctor \(cluster.places(1))")
        #expect(output.contains("trouble default route: there is none"), "\(output)")
    }

    @Test func `the doctor repeats the reason of a master that lost its store, and names tern restore`() {
        let cluster = InstalledCluster()
        defer { cluster.remove() }
        _ = cluster.tern(1, "init --name m1 --advertise-address 10.99.0.1 @ -- --bind-address 10.99.0.1")
        cluster.start(1)
        #expect(cluster.hasVoters(1) && Shell.succeeds("[ -s \(cluster.folder)/1/data/pki/cluster ]"))
        cluster.stop(1)
        Shell.remove("\(cluster.folder)/1/data/store")
        cluster.start(1)
        #expect(Shell.succeeds("grep -q 'not joined yet' \(cluster.folder)/m1.log"))
        let output = cluster.tern(1, "doctor @")
        #expect(output.contains("its store is empty") && output.contains("'tern restore /var/backups"), "\(output)")
    }

    @Test func `a clock that differs by more than a minute is named with its direction`() {
        let (date, time) = ("Thu, 01 Jan 2026 00:00:00 GMT", 1_767_225_600.0)
        #expect(ClockDifference(date: date, now: time + 60).map { $0.trouble == nil } == true)
        #expect(ClockDifference(date: date, now: time - 172_800)?.trouble?.contains(" behind ") == true)
        #expect(ClockDifference(date: date, now: time + 61)?.trouble?.contains(" ahead of ") == true)
    }
}
