// The verdict over time, for commands, and with accepted findings.
import API
import Health
import Operations
import Testing

struct JudgementTests {
    private var observer = Observer()
    private var broken = Scene()

    init() {
        observer.watch(Scene(), seconds: 20)
        broken.kill("m2")
    }

    @Test mutating func `late answers and elections that recur for an hour give no finding`() {
        var electing = Scene()
        electing.setEverywhere("leader", .null)
        for _ in 0..<300 {
            #expect(observer.watch(broken, seconds: 5) == .ok)
            #expect(observer.watch(electing, seconds: 2) == .ok)
            #expect(observer.watch(Scene(), seconds: 5) == .ok)
        }
    }

    @Test mutating func `a joining node has a minute to become ready`() {
        var scene = Scene()
        scene.set("Ready", "False", on: "w1", at: "2020-01-01T00:00:01Z")
        #expect(observer.watch(scene, seconds: 60) == .ok)
        observer.watch(scene, seconds: 1)
        #expect(observer.verdict.labels == ["node-not-ready w1"])
    }

    @Test mutating func `a dead master whose links time out later is one fault`() {
        var fresh = Scene()
        fresh.statuses["m2"] = nil
        observer.watch(fresh, seconds: 4)
        observer.watch(broken, seconds: 3)
        #expect(observer.verdict.labels == ["master-down m2"])
    }

    @Test mutating func `a master that returns is not called blocked while its API opens`() {
        var starting = Scene()
        starting.statuses["m2"] = nil
        observer.watch(broken, seconds: 10)
        observer.watch(starting, seconds: 6)
        #expect(observer.verdict.labels == ["master-down m2"])
        observer.watch(starting, seconds: 1)
        #expect(observer.verdict.labels == ["master-api-blocked m2"])
    }

    @Test mutating func `an election does not end a finding about backups`() {
        var scene = Scene()
        scene.setEverywhere("offsite", ["state": "failed"])
        observer.watch(scene, seconds: 1)
        let before: Verdict = observer.verdict
        scene.setEverywhere("leader", .null)
        observer.watch(scene, seconds: 2)
        #expect(observer.verdict == before && before.level == .atRisk)
    }

    @Test mutating func `an old verdict is not ok, and no symptom lasts through the gap`() {
        observer.watch(broken, seconds: 1)
        observer.freeze(seconds: 16)
        #expect(observer.verdict.labels == ["verdict-missing cluster"] && observer.verdict.isMissing)
        observer.watch(broken, seconds: 1)
        #expect(observer.verdict.labels == ["verdict-missing cluster"])
        #expect(observer.watch(Scene(), seconds: 1) == .ok)
    }

    @Test(arguments: [false, true])
    mutating func `a master that thaws beside a dead one never says ok`(frozeWithinRound: Bool) {
        var interrupted = Scene()
        interrupted.mastersAge = .seconds(30)
        observer.freeze(seconds: 30)
        if frozeWithinRound { observer.watch(interrupted, seconds: 1) }
        for _ in 0..<10 { #expect(observer.watch(broken, seconds: 1) == .atRisk) }
        #expect(observer.verdict.labels == ["master-down m2"])
    }

    @Test func `a master that starts beside a dead one never says ok`() {
        var started = Observer()
        for _ in 0..<10 { #expect(started.watch(broken, seconds: 1) == .atRisk) }
        #expect(started.verdict.labels == ["master-down m2"])
    }

    @Test mutating func `an accepted finding stays listed, and counts only for other subjects`() throws {
        broken.set("Ready", "Unknown", on: "w1")
        observer.watch(broken, seconds: 10)
        var accepted = AcceptedFindings()
        accepted.accept(.nodeDown)
        accepted.accept(.masterDown, subject: "m3")
        #expect(observer.verdict.accepting(accepted).findings.map(\.isAccepted) == [false, true])
        accepted.accept(.masterDown, subject: "m2")
        let verdict: Verdict = observer.verdict.accepting(AcceptedFindings(configMap: accepted.configMap))
        #expect(verdict.level == .ok && verdict.findings.count == 2)
        let sent: JSON = try JSON.parse(verdict.tree.serialized())
        #expect(Verdict(sent) == verdict)
        accepted.takeBack("master-down")
        #expect(observer.verdict.accepting(accepted).level == .atRisk)
    }

    @Test mutating func `a lost majority cannot be accepted, even in the ConfigMap`() {
        var scene = Scene()
        scene.setEverywhere("leader", .null)
        observer.watch(scene, seconds: 10)
        #expect(
            observer.verdict.accepting(AcceptedFindings(configMap: ["data": ["no-majority": "*"]])).level == .failing)
    }

    @Test func `a thousand dead nodes are a short list, which hides none that counts`() {
        let names: [String] = (1000..<2000).map { "w\($0)" }
        var scene = Scene(nodes: names + ["well"])
        for name in names { scene.set("Ready", "Unknown", on: name) }
        let verdict: Verdict = Judgement(scene.evidence, after: nil, at: observer.now).verdict(at: observer.now)
        var accepted = AcceptedFindings()
        for name in names.prefix(100) { accepted.accept(.nodeDown, subject: name) }
        let shown: Verdict = verdict.accepting(accepted)
        #expect(shown.findings.count == 21 && shown.level == .atRisk)
        #expect(shown.findings.first { $0.subject == "others" }?.evidence.hasPrefix("980 more") == true)
    }

    @Test func `a node's words do not act on a terminal`() {
        let finding = HealthFinding(
            name: "a", subject: "b", level: .failing, since: 0, evidence: "\u{1b}[2J\nok", remedy: "")
        #expect(!finding.text.contains("\u{1b}") && finding.text.split(separator: "\n").count == 2)
    }

    @Test mutating func `a command sees a death and a repair at once, and takes trials from the master`() {
        #expect(Verdict(told: observer.verdict, seeing: broken.evidence, now: 0).labels == ["master-down m2"])
        var scene = Scene()
        scene.setVital("isDiskLow", true, on: "m3")
        scene.set(MasterTrial(.link, target: "m3", .failed("silent")), on: "m2")
        #expect(Verdict(told: observer.verdict, seeing: scene.evidence, now: 0).labels == ["master-disk-low m3"])
        observer.watch(scene, seconds: 10)
        #expect(Verdict(told: observer.verdict, seeing: scene.evidence, now: 0) == observer.verdict)
        #expect(Verdict(told: observer.verdict, seeing: Scene().evidence, now: 0).labels == ["link-down m2,m3"])
        #expect(Verdict(told: nil, seeing: Scene().evidence, now: 0).level == .atRisk)
    }

    @Test(arguments: ["isHistoryShort", "refusesGrowth"])
    func `a finding about the store's space names the heaviest writer of all masters`(vital: String) {
        var scene = Scene()
        scene.setVital(vital, true, on: "m1")
        scene.setVital("heavyWriter", ["account": "modest", "object": "pods a/b", "bytes": 5], on: "m1")
        scene.setVital("heavyWriter", ["account": "careless", "object": "configmaps c/big", "bytes": 9], on: "m2")
        let texts = Verdict(told: nil, seeing: scene.evidence, now: 0).findings.map(\.evidence)
        #expect(texts.contains { $0.hasSuffix("careless writes most, above all to configmaps c/big") }, "\(texts)")
    }

    @Test mutating func `for the doctor a single master without backups is at risk, but no trouble`() {
        var scene = Scene(masters: ["m1"])
        scene.setEverywhere("offsite", .null)
        observer.watch(scene, seconds: 1)
        let lines: [Finding] = Diagnosis.findings(of: observer.verdict, MasterSurvey([]), nodes: nil)
        #expect(observer.verdict.level == .atRisk)
        #expect(lines.map(\.subject) == ["offsite backup", "masters"] && lines.allSatisfy { $0.trouble == nil })
    }

    @Test func `room in memory is the least of machine and cgroups, with cached files as room`() {
        var files: [String: String] = [
            "/proc/meminfo": "MemTotal: 9000 kB\nMemAvailable:    5000 kB\n", "/sys/fs/cgroup/a/b/memory.max": "max\n",
            "/sys/fs/cgroup/a/memory.max": "1000\n", "/sys/fs/cgroup/a/memory.current": "900\n",
            "/sys/fs/cgroup/a/memory.stat": "anon 5\ninactive_file 30\nactive_file 20\n",
            "/sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
            "/sys/fs/cgroup/memory/memory.usage_in_bytes": "7\n"
        ]
        func room(_ membership: String) -> Int64? {
            MemoryRoom.bytes(groups: MemoryRoom.groups(membership)) { files[$0] }
        }
        #expect(room("0::/a/b\n") == 150)
        #expect(room("4:memory:/\n0::/a/b\n") == 5_120_000)
        files["/sys/fs/cgroup/memory/memory.limit_in_bytes"] = "10\n"
        #expect(room("4:memory:/\n0::/a/b\n") == 5_120_000, "without its page cache, a cgroup's room is unknown")
        files["/sys/fs/cgroup/memory/memory.stat"] = "total_inactive_file 0\n"
        #expect(room("4:memory:/\n0::/a/b\n") == 3)
        files = [:]
        #expect(room("") == nil)
    }
}
