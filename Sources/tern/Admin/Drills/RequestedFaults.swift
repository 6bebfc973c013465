// The faults of one step of a drill, which masters and workers make themselves through `MachineControl`. They need no
// privilege beyond the service's own, and each ends by a timer on its machine. Cutting a machine off the network needs
// Linux 5.16 there.
import API
import ChaosCore
import Drill
import Machine
import Operations
import Polling
import Program

struct RequestedFaults {
    private struct Request {
        /// nil: leadership moves.
        let action: MachineControl.Action?
        let member: MemberVersion
        let seconds: Int
        /// Tells the member's present process from the next.
        var start: JSON?

        var restarts: Bool { action == .restart || action == .kill }
    }

    private let machines: ClusterMachines
    private var requests: [Request] = []

    /// Throws if a restart would upgrade a member.
    init(_ group: FaultGroup, on members: [MemberVersion], _ machines: ClusterMachines) async throws {
        self.machines = machines
        for (part, member) in zip(group.timedParts, members) {
            let action = Self.action(of: part)
            let seconds = action == .freeze || action == .cutOff ? (part.milliseconds + 999) / 1000 : 1
            var request = Request(action: action, member: member, seconds: seconds)
            // A package may have been installed since the drill began.
            if request.restarts { try await machines.requireNoUpgrade(of: member) }
            request.start = try await facts(of: member)?["start"]
            requests.append(request)
        }
    }

    private static func action(of fault: TimedFault) -> MachineControl.Action? {
        switch fault.choice?.kind {
        case .leadership: nil
        case .restart: .restart
        case .kill: .kill
        case .pause: .freeze
        case .partition, .isolate: .cutOff
        default: preconditionFailure("no machine makes \(fault) on request")
        }
    }

    /// Returns when the timers have run out. Workers come first, because their requests pass through a master.
    func strike() async throws {
        for request in requests.filter({ $0.member.role == .worker }) + requests.filter({ $0.member.role == .master }) {
            if let action = request.action {
                try await machines.ask(request.member, to: action, seconds: request.seconds)
            } else {
                try await moveLeadership(from: request.member)
            }
        }
        try await Task.sleep(for: .milliseconds(1000 * (requests.map(\.seconds).max() ?? 0) + 300))
    }

    /// Returns nil when the cluster is whole and every fault has struck, or else why not.
    func heal(seconds: Int) async throws -> String? {
        for request in requests where request.restarts {
            let hasRestarted = try await Wait(seconds: seconds, every: .milliseconds(500)).until {
                do { return try await machines.facts(of: request.member)?["start"] != request.start } catch {
                    return false
                }
            }
            guard hasRestarted else { return "\(request.member.name) has not restarted" }
        }
        if let trouble = try await machines.waitUntilWhole(seconds: seconds) { return trouble }
        for request in requests where request.action != nil {
            if let failure = try await facts(of: request.member)?["failure"]?.string {
                return "the fault was not injected: \(failure)"
            }
        }
        return nil
    }

    private func facts(of member: MemberVersion) async throws -> JSON? {
        try await Wait.forAnswer { try await machines.facts(of: member) }
    }

    /// A successor on a busy machine can miss its turn.
    private func moveLeadership(from member: MemberVersion, attempts: Int = 3) async throws {
        do { _ = try await machines.send("POST", "/tern/transfer", to: member) } catch  where attempts > 1 {
            printError("trying again: \(error)")
            try await Task.sleep(for: .seconds(1))
            try await moveLeadership(from: member, attempts: attempts - 1)
        }
    }
}
