// The logic of `tern upgrade plan`: the problems that block an upgrade to this binary's version, the order of the
// restarts, and their commands. It stores no progress: the members' versions show what is left. No I/O.
import API
import Health
import Turns

/// A member of the cluster with the version of its program.
package struct MemberVersion: Hashable, Sendable {
    package enum Role: String, Sendable { case master, worker }
    package var role: Role
    package var name: String
    package var host: String
    /// A master's API port.
    package var port = 6443
    /// The member's version; nil if it does not answer.
    package var version: ProgramVersion?
    /// The member's build; nil if it does not answer or reports no commit.
    package var build: ProgramBuild?
    /// Whether the member could not be asked for its commit. Its version alone then decides whether it is upgraded.
    package var isSilent = false
    package var isLeader: Bool

    package init(
        _ role: Role, _ name: String, _ host: String, _ version: String?, build: ProgramBuild? = nil,
        isLeader: Bool = false
    ) {
        self.build = build
        self.role = role
        self.name = name
        self.host = host
        self.version = version.flatMap { ProgramVersion($0) }
        self.isLeader = isLeader
    }

    package init(_ master: MasterEvidence) {
        let report: MasterReport? = master.report
        self.init(
            .master, master.name, master.host, report?.version, build: report?.build, isLeader: report?.role == "leader"
        )
        port = master.apiPort
    }

    /// Reads a worker's version from its Node.
    package init(node: JSON) {
        let addresses = node["status", "addresses"]?.elements ?? []
        let address = addresses.first { $0["type"]?.string == "InternalIP" }?["address"]?.string
        self.init(.worker, node.name, address ?? "", node["status", "nodeInfo", "kubeletVersion"]?.string)
    }
}

extension [MemberVersion] {
    /// The order of every rollout: urgent members, the masters with the leader last, so that leadership moves once, and
    /// then the workers.
    package func inRestartOrder(isUrgent: (MemberVersion) -> Bool = { _ in false }) -> [MemberVersion] {
        func rank(_ member: MemberVersion) -> Int {
            isUrgent(member) ? 0 : member.role == .worker ? 3 : member.isLeader ? 2 : 1
        }
        return sorted { (rank($0), $0.name) < (rank($1), $1.name) }
    }
}

package struct UpgradePlan: Sendable {
    /// How the members are started.
    package enum Home: Sendable { case services, developmentCluster }
    /// The age at which a backup counts as old. Daily backups are up to 25 hours apart.
    static let backupHoursMax = 26.0
    /// The oldest release beside which this program may run, with the time of its commit `41be169d`.
    private static let oldest: (version: ProgramVersion?, seconds: Double) = (
        ProgramVersion("v1.36.0+tern.2"), 1_799_159_002
    )

    package var target: ProgramVersion
    /// The commit of this program; nil if it is unknown.
    package var targetBuild: ProgramBuild?
    package var members: [MemberVersion]
    package var home: Home
    /// The format of new log entries now, and the newest one that this program writes.
    package var formats: (now: Int, newest: Int)
    /// Findings about masters, nodes and certificates.
    package var findings: [Finding] = []
    /// The names of the masters that do not vote.
    private var learners: Set<String> = []
    /// Seconds since the last backup; nil if there is none on this machine.
    package var backupAge: Double?
    /// The command that creates a backup.
    package var backupCommand: String

    package init(
        target: ProgramVersion, members: [MemberVersion], home: Home, formats: (now: Int, newest: Int),
        backupAge: Double?, backupCommand: String
    ) {
        self.target = target
        self.members = members
        self.home = home
        self.formats = formats
        self.backupAge = backupAge
        self.backupCommand = backupCommand
    }

    // MARK: - Decisions

    /// Sets the findings, with commands that fit the way in which the members are started.
    package mutating func diagnose(_ survey: MasterSurvey, nodes: [JSON], now: Double) {
        let environment: RunEnvironment = home == .services ? .machines : .development
        findings = Diagnosis.masters(survey, now: now, at: environment) + Diagnosis.nodes(nodes, at: environment)
        learners = Set(survey.masters.filter { !$0.isVoter }.map(\.name))
    }

    /// Members that last reported the target version and did not answer now.
    private var unreachableMembers: [String] { members.filter { $0.isSilent && runsTarget($0) }.map(\.name) }

    /// Whether a member runs the target version and commit. For a member that could not be asked for its commit, the
    /// version alone decides.
    private func runsTarget(_ member: MemberVersion) -> Bool {
        member.version == target && (member.isSilent || member.build?.shortCommit == targetBuild?.shortCommit)
    }

    /// Whether a member runs a newer program than the target. Commit times are compared only if the versions are equal
    /// and both commits are known.
    private func isNewer(_ member: MemberVersion) -> Bool {
        guard let version = member.version else { return false }
        guard version == target, let build = member.build, let targetBuild else { return version > target }
        return build.seconds > targetBuild.seconds
    }

    /// A worker of `41be169d` tells no commit, so the version alone decides for workers.
    package func isTooOld(_ member: MemberVersion) -> Bool {
        guard let version = member.version, let oldest = Self.oldest.version, !runsTarget(member) else { return false }
        return version < oldest || (version == oldest && member.build?.seconds ?? .infinity < Self.oldest.seconds)
    }

    /// The members that do not run the new program yet, in the order of their restarts: masters first, the leader as
    /// the last one of them, so that leadership moves once.
    package var steps: [MemberVersion] {
        members.filter { !runsTarget($0) }.inRestartOrder()
    }

    /// Whether a member is off, so that it cannot be asked to restart.
    package func isDown(_ member: MemberVersion) -> Bool {
        let name = (member.role == .master ? FindingName.masterDown : .nodeDown).rawValue
        return findings.contains { $0.health?.name == name && $0.health?.subject == member.name }
    }

    /// The trouble of a master blocks the upgrade only if another one cannot be spared beside it.
    private func blocks(_ finding: Finding) -> Bool {
        guard finding.trouble != nil, !finding.allowsUpgrade else { return false }
        guard case .master? = finding.machine else { return true }
        let troubled = Set(findings.filter { $0.trouble != nil && !$0.allowsUpgrade }.map(\.machine))
        let voters = members.filter { $0.role == .master && !learners.contains($0.name) }
        let quorum = Quorum(voters.map { Quorum.Voter(name: $0.name, isReady: !troubled.contains(.master($0.name))) })
        return steps.contains { if case .no = quorum.spare(without: $0.name) { $0.role == .master } else { false } }
    }

    /// The problems that must be solved before the next member is restarted.
    package var problems: [Finding] {
        var result = findings.filter(blocks)
        for member in members where isTooOld(member) {
            result.append(
                Finding(
                    "\(member.role.rawValue) \(member.name)",
                    "it runs a build from before the release 1.36.0+tern.2, and cannot run beside this one",
                    remedy: "upgrade to that release first, or stop the whole cluster: docs/operate/upgrade.md"))
        }
        for member in members {
            guard let version = member.version, isNewer(member) else { continue }
            let newer = Self.name(version, member.build)
            result.append(
                Finding(
                    "\(member.role.rawValue) \(member.name)",
                    "it runs \(newer), which is newer than \(Self.name(target, targetBuild))",
                    remedy: "install \(newer) on this machine"))
        }
        let needsBackup = backupAge.map { $0 > Self.backupHoursMax * 3600 } ?? true
        guard !steps.isEmpty, needsBackup else { return result }
        let trouble = backupAge.map { "the last one is \(Int($0 / 3600)) hours old" } ?? "there is none on this machine"
        result.append(Finding("backup", trouble, remedy: backupCommand))
        return result
    }

    // MARK: - Text

    package static func name(_ version: ProgramVersion, _ build: ProgramBuild?) -> String {
        version.description + (build.map { " (\($0.summary))" } ?? "")
    }

    /// A warning if members that count as done may run another program anyway.
    private var uncertaintyWarning: String? {
        guard members.contains(where: runsTarget) else { return nil }
        if !unreachableMembers.isEmpty {
            return "No answer from \(unreachableMembers.joined(separator: ", ")): the commit may be another one."
        }
        guard let targetBuild else { return "This program reports no commit: builds of one version look the same." }
        guard targetBuild.treeState == .dirty else { return nil }
        return "This program has uncommitted changes: such builds of one commit look the same."
    }

    package var text: String {
        var lines = ["Upgrade to \(Self.name(target, targetBuild)), the version of this program", ""]
        lines += table
        if let uncertaintyWarning { lines += ["", uncertaintyWarning] }
        for finding in findings where finding.trouble != nil && !finding.isDeliberate && !blocks(finding) {
            lines +=
                ["", "Note: \(finding.subject): \(finding.trouble ?? "")"]
                + (finding.remedy.map { ["      -> \($0)"] } ?? [])
        }
        let problems = problems
        if !problems.isEmpty {
            lines += ["", "Not now. Solve this first:"]
            for problem in problems {
                lines.append("  \(problem.subject): \(problem.trouble ?? "")")
                if let remedy = problem.remedy { lines.append("      -> \(remedy)") }
            }
        }
        guard !steps.isEmpty else {
            let end =
                unreachableMembers.isEmpty
                ? "Every member runs this version: nothing is left to do."
                : "It is unknown whether the upgrade is complete: run 'tern upgrade plan' again when all answer."
            return (lines + ["", end]).joined(separator: "\n")
        }
        lines += [
            "",
            (problems.isEmpty ? "The upgrade can go on" : "Then go on")
                + ", one step after the other. 'tern upgrade plan' shows at any time what is left.",
            "With the package on every machine, 'tern upgrade apply' does the restarts."
        ]
        for (number, step) in steps.enumerated() { lines += describe(step, number + 1) }
        return (lines + ["", "What changes for good:"] + irreversibleChanges.map { "  - \($0)" }).joined(
            separator: "\n")
    }

    private func state(of member: MemberVersion) -> String {
        runsTarget(member) ? (member.isSilent ? "no answer" : "done") : member.isLeader ? "leads" : ""
    }

    private var table: [String] {
        let rows: [[String]] = members.map {
            [$0.name, $0.host, $0.version?.description ?? "unknown", $0.build?.shortCommit ?? "unknown", state(of: $0)]
        }
        return TextTable(["MEMBER", "ADDRESS", "VERSION", "COMMIT"], rows).lines
    }

    package var tree: JSON {
        func tree(_ member: MemberVersion) -> JSON {
            [
                "name": .string(member.name), "role": .string(member.role.rawValue), "address": .string(member.host),
                "version": member.version.map { .string($0.description) } ?? .null,
                "commit": member.build.map { .string($0.shortCommit) } ?? .null,
                "isDone": .bool(runsTarget(member) && !member.isSilent), "isLeader": .bool(member.isLeader)
            ]
        }
        return [
            "version": .string(target.description), "commit": targetBuild.map { .string($0.shortCommit) } ?? .null,
            "members": .array(members.map(tree)), "steps": .array(steps.map(tree)),
            "problems": .array(problems.map(\.tree))
        ]
    }

    private func describe(_ step: MemberVersion, _ number: Int) -> [String] {
        let explanation =
            switch (step.role, step.isLeader) {
            case (.master, false): "waits until every other master is ready"
            case (.master, true): "waits for the other masters; it leads and hands leadership over"
            case (.worker, _): "waits for all masters; its containers keep running"
            }
        return ["", "  \(number). \(step.role.rawValue) \(step.name): \(explanation)"]
            + commands(step).map { "       \($0)" }
    }

    /// The commands of one step. The last one returns when the member is ready.
    package func commands(_ step: MemberVersion) -> [String] {
        guard home == .services else { return ["tern restart \(step.name)"] }
        let package = target.package + (targetBuild?.packageSuffix ?? "")
        let install = "apt-get install ./tern_\(package)_$(dpkg --print-architecture).deb"
        let restart = "on \(step.host): \(install) && systemctl restart tern-\(step.role.rawValue)"
        guard step.role == .master else {
            return [restart, "kubectl wait node/\(step.name) --for=condition=Ready --timeout=60s"]
        }
        let server = "https://\(step.host.bracketed):\(step.port)"
        return [restart, "until kubectl --server \(server) get --raw /readyz; do sleep 1; done"]
    }

    private var irreversibleChanges: [String] {
        let format =
            formats.newest > formats.now
            ? "Once every master runs \(target), log entries get format \(formats.newest) instead of \(formats.now). "
                + "From then on earlier programs refuse to start; only a backup from before leads back."
            : "The store keeps format \(formats.now): a master can still go back to its earlier program."
        return [format, "An earlier program does not serve kinds and fields that it does not know."]
    }
}
