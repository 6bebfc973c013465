// An operator looks at the cluster's turn, asks whether a machine may go, announces work, and releases the turn.
// These need only the API.
import API
import APIClient
import Health
import NetHTTP
import Operations
import Polling
import Program
import Turns

package struct TurnSteps {
    private let target: ClusterTarget
    private let connection: ClusterConnection

    package init(_ target: ClusterTarget) async throws {
        (self.target, connection) = (target, try await target.connect())
    }

    /// The turn, if it is taken, and whether its time has passed or its command has ended.
    package func current() async throws -> (turn: Turn, isAbandoned: Bool)? {
        let answer = try await connection.turn("GET", Turn.path)
        guard let tree = answer["turn"], !tree.isNull else { return nil }
        return (Turn(tree), answer["isOverdue"] == true || Turn(tree).hasEndedHere)
    }

    /// Fails if the turn is overdue.
    package func show() async throws -> CommandReport {
        guard let (turn, isAbandoned) = try await current() else {
            return CommandReport("The maintenance lock is free.", ["turn": .null, "isOverdue": false])
        }
        let end = turn.holder.isEmpty ? "It is due at \(Timestamp.text(turn.due))." : "Its command runs."
        return CommandReport(
            lines: [
                "The maintenance lock is held: \(turn.summary).", isAbandoned ? "It is overdue; \(turn.remedy)" : end
            ],
            ["turn": turn.tree, "isOverdue": .bool(isAbandoned)], status: isAbandoned ? .failure : .success)
    }

    /// Fails unless the machine could get the turn now.
    package func mayGo(_ machine: String) async throws -> CommandReport {
        do {
            let pauses =
                try await connection.turn("GET", "\(Turn.path)?machine=\(percentEncode(machine))")["pauses"] == true
            return CommandReport("\(machine) may go now.\(Self.note(pauses))", ["mayGo": true, "pauses": .bool(pauses)])
        } catch let refusal as TurnRequest.Refusal {
            return CommandReport(
                "\(machine) may not go now: \(refusal)", ["mayGo": false, "reason": .string("\(refusal)")],
                status: .failure)
        }
    }

    /// Takes the turn for work on a machine that lasts `seconds`. It asks again until `waitSeconds` have passed.
    package func announce(
        _ machine: String, reason: String, seconds: Int, waitSeconds: Int
    ) async throws -> CommandReport {
        var turn = Turn(id: "", .work, reason: reason)
        turn.machine = machine
        let node = try await names(of: machine, try await target.survey().masters)?.node ?? ""
        turn.record[ReadyWorkloads.key] =
            ReadyWorkloads(on: node, pods: try await connection.client.allPods()).text

        let request = TurnRequest(turn, .take(over: nil), seconds: seconds).tree
        let answer = try await Wait(seconds: waitSeconds, every: .seconds(2)).showing(
            "the cluster can do without \(machine)"
        )
        .insist(while: { $0 is TurnRequest.Refusal || (($0 as? StatusError)?.code ?? 0) >= 500 }) {
            try await connection.turn("POST", Turn.path, request)
        }
        let text =
            "\(machine) holds the maintenance lock.\(Self.note(answer["pauses"] == true)) "
            + "When the work is done: tern turn release \(machine)"
        return CommandReport(text, answer)
    }

    private static func note(_ pauses: Bool) -> String {
        pauses ? " The cluster has too few masters to do without it, so its API pauses." : ""
    }

    /// Announced work keeps the turn until its machine is back, for up to `waitSeconds`. A command that still runs stops
    /// before its next step. With a `name`, only the announced work on that machine or with that ID ends. Without one,
    /// the turn may be anybody's, so that needs consent.
    package func release(_ name: String?, waitSeconds: Int, consent: Consent) async throws {
        guard let (turn, isAbandoned) = try await current() else { return printLine("The maintenance lock is free.") }
        if let name, turn.purpose != .work || ![turn.machine?.lowercased(), turn.id].contains(name.lowercased()) {
            return printLine("No work on \(name) is announced. The maintenance lock stays with \(turn.summary).")
        }
        if name == nil || consent == .dryRun {
            let effect =
                turn.purpose == .work
                ? "" : isAbandoned ? " Its work stays unfinished." : " Its command stops before its next step."
            try consent.obtain("This releases the maintenance lock of \(turn.summary).\(effect)")
        }
        if turn.purpose == .work, let machine = turn.machine, waitSeconds > 0 {
            let hasReturned = try await Wait(seconds: waitSeconds, every: .seconds(1)).showing("\(machine) is back")
                .until {
                    try await isBack(machine, ReadyWorkloads(text: turn.record[ReadyWorkloads.key]))
                }
            guard hasReturned else {
                throw CommandFailure(
                    "\(machine) or a workload of it is not back, so it keeps the maintenance lock. "
                        + "'tern doctor' says why; --timeout 0 releases it anyway")
            }
        }
        // The question and the wait can take long, and the cordons may be another turn's by now.
        if let present = try await current()?.turn, present.id != turn.id {
            throw CommandFailure("nothing was changed: the maintenance lock has passed to \(present.summary)")
        }
        if turn.purpose == .reboot { try await RebootRecord(turn.record).undoCordon(connection.client) }
        if turn.purpose == .removal { try await connection.client.liftTurnCordons() }
        _ = try await connection.turn("DELETE", "\(Turn.path)?id=\(turn.id)")
        printLine("The maintenance lock is free.")
    }

    private func names(of machine: String, _ masters: [MasterEvidence]) async throws -> MachineNames? {
        MachineNames(
            machine, masters: Dictionary(masters.map { ($0.name, $0.host) }) { first, _ in first },
            nodes: try await connection.client.list(.nodes, namespace: nil, ListOptions()).items)
    }

    /// Whether the machine's master, its node and its workloads are ready, as far as it has them.
    private func isBack(_ machine: String, _ workloads: ReadyWorkloads) async throws -> Bool {
        do {
            let masters = try await target.survey().masters
            guard !masters.isEmpty else { return false }
            let names = try await names(of: machine, masters)
            let master = masters.first { $0.name == names?.master }
            if let master, master.report?.isReady != true { return false }
            guard let name = names?.node else { return true }
            let node = try await connection.client.get(.nodes, namespace: nil, name: name)
            guard NodeEvidence(node).readiness == .ready else { return false }
            return workloads.awaitedPod(among: try await connection.client.allPods()) == nil
        } catch let error as StatusError where error.isNotFound || error.code >= 500 { return error.isNotFound }
    }
}
