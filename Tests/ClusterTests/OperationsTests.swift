// The rules behind `tern init`, `join`, `backup` and `doctor`, as values.
import API
import Health
import Operations
import Testing

@Suite struct OperationsTests {
    private static let identity = Dictionary(uniqueKeysWithValues: SealedIdentity.files.map { ($0, "text of \($0)") })

    @Test func `a sealed identity opens with its key and token alone`() throws {
        let (key, other) = (SealedIdentity.makeKey(), SealedIdentity.makeKey())
        let sealed = try SealedIdentity.seal(Self.identity, key: key, ticket: "abcdef")
        #expect(try SealedIdentity.open(sealed, key: key, ticket: "abcdef") == Self.identity)
        #expect(!String(decoding: sealed, as: UTF8.self).contains("text of"))
        #expect(throws: SealError.self) { try SealedIdentity.open(sealed, key: other, ticket: "abcdef") }
        #expect(throws: SealError.self) { try SealedIdentity.open(sealed, key: key, ticket: "abcdeg") }
        #expect(throws: SealError.self) {
            try SealedIdentity.open(Array(sealed.dropLast()), key: key, ticket: "abcdef")
        }
        #expect(throws: SealError.self) { try SealedIdentity.open([], key: key, ticket: "abcdef") }
        for bad in ["", "00", String(key.dropLast()), key + "00", String(repeating: "x", count: 64)] {
            #expect(throws: SealError.self) { try SealedIdentity.open(sealed, key: bad, ticket: "abcdef") }
        }
    }

    @Test func `an identity that lacks a file is refused`() throws {
        var part = Self.identity
        part["sa.key"] = nil
        let key = SealedIdentity.makeKey()
        let sealed = try SealedIdentity.seal(part, key: key, ticket: "abcdef")
        #expect(throws: SealError.self) { try SealedIdentity.open(sealed, key: key, ticket: "abcdef") }
    }

    @Test func `a service's settings keep the operator's lines when the flags change`() throws {
        let file = """
            # mine
            TERN_WORKER_FLAGS="--name w1 --masters 10.0.0.1:6443"
            TERN_WORKER_OPTIONS="--open-firewall"
            TERN_EGRESS_PROXY=http://proxy:3128
            """
        var settings = try #require(ServiceFlags(.worker, file: file))
        #expect(settings["--masters"] == "10.0.0.1:6443")
        settings["--masters"] = "10.0.0.2:6443"
        let text = try settings.text()
        for line in ["# mine", "TERN_WORKER_OPTIONS=\"--open-firewall\"", "TERN_EGRESS_PROXY=http://proxy:3128"] {
            #expect(text.split(separator: "\n").contains(Substring(line)))
        }
        #expect(text.contains("TERN_WORKER_FLAGS=\"--name w1 --masters 10.0.0.2:6443\"\n"))
        #expect(ServiceFlags(.worker, file: text) == settings)
        #expect(ServiceFlags(.master, file: text) == nil)
    }

    @Test func `a generated flag with an equals sign is read and replaced`() {
        var settings = ServiceFlags(.master, flags: ["--secure-port=7443", "--name", "m1"])
        #expect(settings["--secure-port"] == "7443")
        settings["--secure-port"] = "8443"
        #expect(settings.flags == ["--name", "m1", "--secure-port", "8443"])
    }

    @Test func `the operator's own flags of a service count before the others`() throws {
        let file = """
            TERN_WORKER_FLAGS="--name w1 --data-dir /a --cluster-cidr 10.32.0.0/16"
            TERN_WORKER_OPTIONS="--open-firewall --container-runtime-endpoint unix:///run/x --data-dir=/b"
            """
        let settings = try #require(ServiceFlags(.worker, file: file))
        #expect(settings["--container-runtime-endpoint"] == "unix:///run/x")
        #expect(settings["--data-dir"] == "/b")
        #expect(settings["--cluster-cidr"] == "10.32.0.0/16")
    }

    /// Each line is one that systemd 252 reads as `--name m1 --data-dir /a b`.
    @Test(arguments: [
        "TERN_MASTER_FLAGS=--name m1 --data-dir /a b", "  TERN_MASTER_FLAGS = \"--name m1 --data-dir /a b\"  ",
        "TERN_MASTER_FLAGS='--name m1 --data-dir /a b'\r", "TERN_MASTER_FLAGS=--name m1 \\\n--data-dir /a b\r",
        "# one\r\n;two=3\r\n\r\nTERN_MASTER_FLAGS=\"--name m1 --data-dir \\\n/a b\"\r\nX=1\r",
        "TERN_MASTER_FLAGS=old\nTERN_MASTER_FLAGS='--name m1 ' \"--data-dir /a\"' b'\t"
    ])
    func `a service's settings are read as systemd reads them`(_ text: String) throws {
        var settings = try #require(ServiceFlags(.master, file: text + "\nTERN_MASTER_OPTIONS = '--v=2 --x \"y\"'\r\n"))
        #expect(settings.flags == ["--name", "m1", "--data-dir", "/a", "b"])
        #expect(settings["--v"] == "2")
        #expect(settings["--x"] == "y")
        settings["--name"] = "m2"
        let written = try settings.text()
        #expect(ServiceFlags(.master, file: written)?["--name"] == "m2")
        #expect(ServiceFlags(.master, file: written)?["--v"] == "2")
        #expect(written.contains("X=1") == text.contains("X=1"))
    }

    @Test(arguments: [
        "", "\n", "#TERN_MASTER_FLAGS=--a", "TERN_MASTER_FLAGS", "XTERN_MASTER_FLAGS=a", "\\", "=", "'\"="
    ])
    func `a settings file without the line has no flags`(_ text: String) {
        #expect(ServiceFlags(.master, file: text) == nil)
    }

    @Test(arguments: ["a b", "$(reboot)", "a\"", "a`b`", "a;b", "", "a\nb"])
    func `a value that a shell would read otherwise is refused in a service's settings`(_ value: String) {
        #expect(throws: ServiceFlagError.self) { try ServiceFlags(.master, flags: ["--name", value]).text() }
    }

    @Test func `settings of a cluster become flags where they differ from the defaults`() {
        var settings = ClusterSettings()
        #expect(settings.masterFlags == [])
        settings.podNetwork = "10.32.0.0/16"
        settings.nodePrefix = "25"
        settings.masters = ["10.0.0.1:6443"]
        #expect(settings.masterFlags == ["--cluster-cidr", "10.32.0.0/16", "--node-cidr-mask-size", "25"])
        #expect(settings.workerFlags == ["--cluster-cidr", "10.32.0.0/16"])
        settings.overlay = "host-gw"
        #expect(settings.workerFlags == ["--cluster-cidr", "10.32.0.0/16", "--overlay", "host-gw"])
        (settings.seccompDefault, settings.podProcessesMax) = ("true", "8192")
        #expect(settings.workerFlags.suffix(3) == ["--seccomp-default", "--pod-max-pids", "8192"])
        #expect(settings.masterFlags.suffix(3) == settings.workerFlags.suffix(3))
        (settings.networkPolicy, settings.proxy) = ("false", "false")
        #expect(settings.workerFlags.contains("--no-network-policy") && settings.workerFlags.contains("--no-proxy"))
        settings.shieldsPods = "true"
        #expect(settings.workerFlags.last == "--shield-pods" && settings.masterFlags.last == "--shield-pods")
        #expect(ClusterSettings(settings.tree) == settings)
        #expect(ClusterSettings(["flags": 3, "masters": "x"]) == ClusterSettings())
    }

    @Test func `a machine is reached by the address near the master, else by that of its default route`() throws {
        func candidate(_ interface: String, _ address: String, _ network: String) throws -> AddressChoice.Candidate {
            AddressChoice.Candidate(
                interface: interface, address: try #require(IPAddress(address)), network: try #require(CIDR(network)))
        }
        let routes = """
            Iface	Destination	Gateway 	Flags	RefCnt	Use	Metric	Mask		MTU	Window	IRTT
            eth1	0000000A	00000000	0001	0	0	0	000000FF	0	0	0
            eth0	00000000	010200C0	0003	0	0	0	00000000	0	0	0
            """
        let candidates = [
            try candidate("lo", "127.0.0.1", "127.0.0.0/8"), try candidate("eth1", "10.0.0.4", "10.0.0.0/8"),
            try candidate("eth0", "192.0.2.4", "192.0.2.0/24")
        ]
        let choice = AddressChoice(candidates: candidates, routes: routes)
        #expect(choice.address()?.description == "192.0.2.4")
        #expect(choice.address(towards: IPAddress("10.0.0.1"))?.description == "10.0.0.4")
        #expect(choice.address(towards: IPAddress("198.51.100.1"))?.description == "192.0.2.4")
        #expect(AddressChoice(candidates: candidates, routes: "").address() == nil)
        let far = IPAddress("198.51.100.1"), near = IPAddress("10.0.0.1")
        func next(_ known: String, on interface: String?, _ master: IPAddress?, _ table: String? = nil) -> String? {
            AddressChoice(candidates: candidates, routes: table ?? routes)
                .next(after: IPAddress(known), on: interface, towards: master).map { "\($0.address) \($0.isSure)" }
        }
        #expect(next("10.0.0.4", on: nil, far) == "10.0.0.4 true", "an address that is there stays")
        #expect(next("192.0.2.4", on: nil, near) == "10.0.0.4 true")
        #expect(next("10.0.0.9", on: "eth1", far) == "10.0.0.4 true", "a new lease")
        #expect(next("203.0.113.9", on: "eth2", far) == "192.0.2.4 false", "another network")
        #expect(next("203.0.113.9", on: "eth2", far, "") == nil, "the networks of containers lead nowhere")
        #expect(AddressChoice(candidates: Array(candidates.prefix(2)), routes: "").address()?.description == "10.0.0.4")
    }

    @Test func `old backups are surplus, and other files are not`() {
        let first = BackupName("2026-01-30T13:00:00Z").file, second = BackupName("2026-01-31T13:00:00Z").file
        let names = [second, first, "notes.txt", "tern-mine.tar.gz", second + ".part"]
        #expect(BackupName.surplus(names, keep: 1) == [first])
        #expect(BackupName.surplus(names, keep: 2) == [])
        #expect(BackupName.surplus([second + ".age", first, second + ".age.part"], keep: 1) == [first])
        #expect(BackupName.newest([first, second + ".age"]) == BackupName.newest([second]))
    }

    // MARK: - Doctor

    private func findings(_ masters: [MasterEvidence], days: Double = 0) -> [Finding] {
        Diagnosis.masters(MasterSurvey(masters), now: 1.7e9 + days * 86_400)
    }

    @Test func `a master that refuses the doctor is explained by its clock`() {
        var refusing = MasterEvidence.sample(1, .none)
        refusing.clock = ClockDifference(date: "Thu, 24 Dec 2026 20:06:47 GMT", now: 1.7e9)
        #expect(findings([refusing]).map { $0.trouble?.contains("clock") } == [true])
    }

    @Test func `a master that is not ready is explained by its missing connection`() {
        let link = MasterTrial(.link, target: "m2", .failed("silent")).tree
        let cut = MasterEvidence.sample(1, ["vitals": ["unready": "it reaches no leader"], "trials": [link]])
        #expect(findings([cut, .sample(2)])[0].trouble?.hasSuffix("no connection to m2") == true)
    }

    @Test func `a healthy cluster has no trouble`() {
        #expect(findings((1...3).map { .sample($0) }, days: 1).allSatisfy { $0.trouble == nil })
    }

    private static let figures: [(JSON, String)] = [
        (["vitals": ["isDiskLow": true, "diskFreeBytes": 1_048_576]], "1 MiB are free"),
        (["vitals": ["refusesGrowth": true]], "nearly full"), (["vitals": ["syncSeconds": 1.2]], "a sync takes 1.2 s"),
        (["stateBytes": 95, "vitals": ["quotaBytes": 100]], "nearly full"),
        (["vitals": ["isUndecided": true]], "no quorum agrees"), (["vitals": ["damaged": ["m2"]]], "damaged state"),
        (["role": "learner"], "is a learner")
    ]

    @Test(arguments: figures) func `a master's figures lead to their trouble`(_ fields: JSON, _ words: String) {
        let troubles = findings([.sample(1, fields), .sample(2), .sample(3)]).filter { $0.trouble != nil }
        #expect(troubles.count == 1)
        #expect(troubles.first?.trouble?.contains(words) == true)
        #expect(troubles.first?.remedy != nil)
    }

    @Test func `a lost majority, a silent master and one that ran for ten years are told`() {
        let lost = findings([.sample(1, ["leader": .null]), .sample(2, .none), .sample(3, .none)])
        #expect(lost.filter { $0.subject == "leader" }.first?.trouble?.contains("m2, m3") == true)
        #expect(lost.filter { $0.trouble?.contains("does not answer") == true }.count == 2)
        #expect(findings([.sample(1)], days: 400).allSatisfy { $0.trouble == nil })
        #expect(findings([.sample(1)], days: 3625).first?.trouble?.contains("in 25 days") == true)
    }

    @Test func `nodes and pods in trouble are told with the command that shows more`() throws {
        let node: JSON = [
            "metadata": ["name": "w1"],
            "status": ["conditions": [["type": "Ready", "status": "Unknown", "message": "no heartbeat"]]]
        ]
        #expect(Diagnosis.nodes([node]).first?.trouble == "it is not ready: no heartbeat")
        for (status, isSilent) in [("True", false), ("False", false), ("Unknown", true)] {
            let node: JSON = ["status": ["conditions": [["type": "Ready", "status": .string(status)]]]]
            #expect(Diagnosis.isSilent(node) == isSilent)
        }
        let pod: JSON = [
            "metadata": ["name": "web", "namespace": "shop"],
            "status": [
                "phase": "Pending",
                "conditions": [["type": "PodScheduled", "status": "False", "message": "Insufficient cpu"]]
            ]
        ]
        let remedy = try #require(Diagnosis.pods([pod], now: 0).first?.remedy)
        #expect(remedy.hasPrefix("kubectl describe nodes"))
        #expect(remedy.hasSuffix("-> tern trace pod web -n shop"))
        #expect(Diagnosis.pods(Array(repeating: pod, count: 8), now: 0).last?.trouble == "3 more are in trouble")
        #expect(Diagnosis.pods([], now: 0) == [Finding("pods")])
    }
}
