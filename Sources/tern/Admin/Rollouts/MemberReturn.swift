// The one proof that a restarted member is back: another process answers, a worker reports to the masters, and the
// member has no trouble that it did not have before. So a repair never needs the health that it restores.
import API
import APIClient
import Health
import Operations
import Polling
import Program

struct MemberReturn {
    private let machines: ClusterMachines
    private let member: MemberVersion
    private let formerStart: JSON?
    private let formerTroubles: Set<[String]>

    /// Takes the look from before the restart.
    init(_ member: MemberVersion, _ machines: ClusterMachines) async throws {
        let before = try await Wait(seconds: 20).insist {
            (facts: try await machines.facts(of: member), troubles: try await machines.troubles())
        }
        (self.member, self.machines) = (member, machines)
        (formerStart, formerTroubles) = (before.facts?["start"], Set(before.troubles.map(Self.kind)))
    }

    private static func kind(_ finding: Finding) -> [String] { [finding.subject, finding.health?.name ?? ""] }

    /// Throws the last trouble after `seconds`. With `watchesAll`, new trouble of other machines counts too. Each attempt
    /// first runs `check`, and a `Rollout.Unchanged` from it ends the wait.
    func wait(seconds: Int, watchesAll: Bool, check: () async throws -> Void = {}) async throws {
        var reports = WorkerReports()
        let own: Finding.Machine = member.role == .master ? .master(member.name) : .node(member.name)
        let wait = Wait(seconds: seconds, every: .milliseconds(500)).showing(
            "\(member.role.rawValue) \(member.name) is back")
        try await wait.insist(while: { !($0 is Rollout.Unchanged) }) {
            guard try await machines.facts(of: member)?["start"] != formerStart else {
                throw CommandFailure("it has not restarted")
            }
            try await check()
            if member.role == .worker {
                reports.add(try await machines.connection.client.reportTimes(of: member.name))
                guard reports.areFromNewProcess else { throw CommandFailure("it does not report to the masters") }
            }
            let new = try await machines.troubles().first { finding in
                // A master that has just started may sync slowly for a while, and serves all the same.
                let harms =
                    finding.health.flatMap { FindingName(rawValue: $0.name) }?.area == .node || !finding.allowsUpgrade
                return !formerTroubles.contains(Self.kind(finding)) && harms && (watchesAll || finding.machine == own)
            }
            if let new { throw CommandFailure(new.line) }
        }
    }
}
