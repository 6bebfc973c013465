// The rules behind `tern upgrade plan`, as values.
import API
import Health
import Operations
import Testing

@Suite struct UpgradePlanTests {
    private static let old = "v1.36.0+tern.2", new = "v1.36.0+tern.3"
    private static let day = 86_400.0

    private func master(_ number: Int, _ version: String?, leads: Bool = false) -> MemberVersion {
        MemberVersion(.master, "m\(number)", "10.0.0.\(number)", version, isLeader: leads)
    }

    private func plan(
        _ members: [MemberVersion], backupAge: Double? = 3600, formats: (Int, Int) = (1, 1),
        home: UpgradePlan.Home = .services
    ) throws -> UpgradePlan {
        UpgradePlan(
            target: try #require(ProgramVersion(Self.new)), members: members, home: home, formats: formats,
            backupAge: backupAge, backupCommand: "tern backup /backups")
    }

    private var cluster: [MemberVersion] {
        let worker = MemberVersion(.worker, "a1", "10.0.0.9", Self.old)
        return [worker, master(1, Self.old, leads: true), master(2, Self.old), master(3, Self.old)]
    }

    @Test func `the leader is the last master, and workers follow the masters`() throws {
        let plan = try plan(cluster)
        #expect(plan.steps.map(\.name) == ["m2", "m3", "m1", "a1"])
        #expect(plan.problems == [])
        #expect(
            plan.text.contains("on 10.0.0.2: apt-get install ./tern_1.36.0+tern.3_$(dpkg --print-architecture).deb"))
        #expect(plan.text.contains("systemctl restart tern-worker"))
    }

    @Test func `a master's step waits at that master's own port`() throws {
        var facts = MasterEvidence.sample(1, ["build": ["git_version": .string(Self.old)]])
        (facts.host, facts.apiPort) = ("fd00::1", 7443)
        let text = try plan([MemberVersion(facts), master(2, Self.old)]).text
        #expect(text.contains("--server https://[fd00::1]:7443 ") && text.contains("--server https://10.0.0.2:6443 "))
    }

    @Test func `members with the new version are left out, and the last plan says so`() throws {
        let half = [master(1, Self.old, leads: true), master(2, Self.new), master(3, Self.new)]
        #expect(try plan(half).steps.map(\.name) == ["m1"])
        let done = try plan((1...3).map { master($0, Self.new) }, backupAge: nil)
        #expect(done.steps.isEmpty && done.problems.isEmpty)
        #expect(done.text.contains("nothing is left to do"))
    }

    @Test func `an upgrade waits for a backup of the last day`() throws {
        #expect(try plan(cluster, backupAge: nil).problems.first?.remedy == "tern backup /backups")
        #expect(try plan(cluster, backupAge: 3 * Self.day).problems.first?.trouble == "the last one is 72 hours old")
    }

    @Test func `a silent master forbids the upgrade, and certificates that a restart renews do not`() throws {
        let masters = MasterSurvey([.sample(1), .sample(2, .none)])
        var plan = try plan(cluster)
        plan.findings = Diagnosis.masters(masters, now: 1.7e9 + 3625 * Self.day)
        #expect(plan.findings.count == 3)
        #expect(plan.problems.map(\.subject) == ["master m2"])
        #expect(plan.text.contains("Not now. Solve this first:"))
    }

    @Test func `a cordon, a worker that is off and a master that can be spared block no upgrade`() throws {
        var plan = try plan((1...5).map { master($0, Self.old) } + [MemberVersion(.worker, "a1", "", Self.old)])
        let masters = (1...5).map { MasterEvidence.sample($0, $0 == 5 ? .none : [:]) }
        let ready: JSON = ["conditions": [["type": "Ready", "status": "True"]]]
        let cordoned: JSON = ["metadata": ["name": "a2"], "spec": ["unschedulable": true], "status": ready]
        let off: JSON = ["metadata": ["name": "a1"], "status": ["conditions": [["type": "Ready", "status": "Unknown"]]]]
        plan.diagnose(MasterSurvey(masters), nodes: [off, cordoned], now: 0)
        #expect(plan.problems == [])
        #expect(plan.steps.filter(plan.isDown).map(\.name) == ["m5", "a1"])
    }

    @Test func `a learner that is off blocks no upgrade of three voters`() throws {
        var plan = try plan((1...4).map { master($0, Self.old) })
        let members = (1...4).map { number -> JSON in
            ["name": .string("m\(number)"), "role": .string(number == 4 ? "learner" : "voter")]
        }
        let masters = (1...4).map { MasterEvidence.sample($0, $0 == 4 ? .none : ["members": .array(members)]) }
        plan.diagnose(MasterSurvey(masters), nodes: [], now: 0)
        #expect(plan.problems == [])
    }

    @Test(arguments: [
        ("v1.36.0+tern.1", "", false), ("v1.36.0+tern.2", "5c295531 1798900000 clean", false),
        ("v1.36.0+tern.2", "41be169d 1799159002 clean", true), ("v1.36.0+tern.2", "", true)
    ])
    func `a member from before the last release forbids the upgrade`(version: String, stamp: String, mayGo: Bool) throws
    {
        var plan = try plan([master(1, version), master(2, Self.old), master(3, Self.old)])
        plan.members[0].build = ProgramBuild(stamp: stamp)
        #expect(plan.problems.map(\.subject) == (mayGo ? [] : ["master m1"]))
        #expect(plan.text.contains("from before the release 1.36.0+tern.2") != mayGo)
    }

    @Test func `a member that is newer than this program forbids the upgrade`() throws {
        let plan = try plan([master(1, "v1.37.0+tern.1"), master(2, Self.old)])
        #expect(plan.problems.first?.trouble?.contains("newer than v1.36.0+tern.3") == true)
    }

    private static let earlier = ProgramBuild(stamp: "aaaa 1700000000 clean")
    private static let later = ProgramBuild(stamp: "bbbb 1700000060 clean")

    /// Masters of the target version that differ only in their commits.
    private func plan(of builds: [ProgramBuild?], to target: ProgramBuild?) throws -> UpgradePlan {
        var plan = try plan(builds.indices.map { master($0 + 1, Self.new) })
        for (index, build) in builds.enumerated() { plan.members[index].build = build }
        plan.targetBuild = target
        return plan
    }

    @Test func `members of the same version with an earlier or an unknown commit are upgraded`() throws {
        let plan = try plan(of: [Self.earlier, Self.later, nil], to: Self.later)
        #expect(plan.steps.map(\.name) == ["m1", "m3"] && plan.problems.isEmpty)
        #expect(plan.text.contains("./tern_1.36.0+tern.3+20231114221420.bbbb_$(dpkg"))
        #expect(!plan.text.contains("look the same"))
    }

    @Test func `a member of this version that does not answer is named, and is no step`() throws {
        var plan = try plan(of: [Self.later, nil], to: Self.later)
        plan.members[1].isSilent = true
        #expect(plan.steps.isEmpty && plan.text.contains("No answer from m2"))
        #expect(!plan.text.contains("nothing is left") && plan.text.contains("It is unknown whether"))
        plan.targetBuild = nil
        plan.members[0].build = nil
        #expect(plan.text.contains("No answer from m2") && !plan.text.contains("nothing is left"))
    }

    @Test func `a member with a later commit of the same version forbids the upgrade`() throws {
        let plan = try plan(of: [Self.earlier, Self.later], to: Self.earlier)
        #expect(plan.problems.map(\.subject) == ["master m2"])
    }

    @Test(arguments: ["", "aaaa 1700000000 dirty"])
    func `the plan warns when it cannot tell builds apart`(_ stamp: String) throws {
        let plan = try plan(of: [ProgramBuild(stamp: stamp)], to: ProgramBuild(stamp: stamp))
        #expect(plan.steps.isEmpty && plan.text.contains("look the same"))
    }

    @Test func `the commit is read from a master's report, unless its program has none`() {
        for build in [Self.later, nil] {
            let master = MasterEvidence.sample(1, ["build": JSON(ProgramBuild.metricLabels(of: build))])
            #expect(MemberVersion(master).build == build)
        }
        #expect(ProgramVersion(ProgramBuild.version) != nil)
    }

    @Test(arguments: ["", "aaaa", "aaaa soon clean", "aaaa 1e99 clean", "main 1 clean", "aaaa 1 new"])
    func `a malformed stamp is an unknown build`(_ stamp: String) { #expect(ProgramBuild(stamp: stamp) == nil) }

    @Test func `a new format of log entries is told as the point of no return`() throws {
        #expect(try plan(cluster, formats: (1, 2)).text.contains("get format 2 instead of 1"))
        #expect(try plan(cluster).text.contains("The store keeps format 1"))
    }

    @Test func `hosts of a development cluster have commands of their own`() throws {
        var plan = try plan(cluster, home: .developmentCluster)
        let node: JSON = ["metadata": ["name": "a1"]]
        plan.diagnose(MasterSurvey([.sample(3, .none)]), nodes: [node], now: 0)
        #expect(plan.text.contains("tern restart m2") && !plan.text.contains("apt-get"))
        #expect(plan.problems.map(\.subject) == ["master m3"] && !plan.text.contains("systemctl"))
        #expect(plan.text.contains("tern start a1") && plan.text.contains("tern start m3"))
    }

    @Test func `versions are ordered by number, and other texts are none`() throws {
        let versions = ["v1.9.0+tern.1", "v1.33.0+tern.1", "v1.33.0+tern.2", "v1.36.0+tern.1", "v1.36.0+tern.10"]
        let known = versions.compactMap { ProgramVersion($0) }
        #expect(known.count == versions.count && known == known.sorted())
        for other in ["", "v1.33.0", "1.33.0+tern.1", "v1.33.0+tern.1 ", "v99999999999.1.1+tern.1"] {
            #expect(ProgramVersion(other) == nil)
        }
    }

    @Test func `the time of the newest backup is in its name`() {
        let names = ["tern-20260131T130000Z.tar.gz", "tern-20260130T130000Z.tar.gz", "notes.txt"]
        #expect(BackupName.newest(names) == Timestamp.parse("2026-01-31T13:00:00Z"))
        #expect(BackupName.newest(["notes.txt"]) == nil)
    }

    @Test func `a heartbeat whose time is briefly unknown is no new report`() {
        var reports = WorkerReports()
        for reading: [Double] in [[1, 10], [1], [1, 12], [2, 12], [2]] { reports.add(reading) }
        #expect(!reports.areFromNewProcess)
        reports.add([2, 14])
        #expect(reports.areFromNewProcess)
    }
}
