// `tern fault` and the drill on a development cluster: checks faults against the cluster and this machine, finds their
// hosts, and hands them to keepers. Inside `tern test`, `tern fault` asks that test instead.
import ChaosCore
import LocalHosts
import Program
import TestCluster

package struct DevelopmentFaults: Sendable {
    private let layout: Layout

    package init(_ layout: Layout) { self.layout = layout }

    package var place: FaultPlace { layout.isOnLoopback ? .loopback : .namespaces }
    private var none: HeldFaults { HeldFaults(layout.baseDirectory, program: executablePath()) }

    /// Throws unless this machine can make the faults.
    package func requireTools(for groups: [FaultGroup]) throws {
        for choice in groups.flatMap(\.choices) {
            if let need = FaultTools.need(of: choice.kind) { throw CommandFailure("\(choice) needs \(need)") }
        }
    }

    /// Runs `body` while the masters have the disks and clocks that the faults need.
    package func prepared<Value>(for groups: [FaultGroup], _ body: () async throws -> Value) async throws -> Value {
        let kinds = Set(groups.flatMap(\.choices).filter(\.touchesMasters).map(\.kind))
        if HeldFaults.needPreparation(kinds) {
            printError("The masters restart before and after the faults, to have disks and clocks that can fail.")
        }
        let preparation = try await none.preparing(kinds)
        let result: Result<Value, any Error>
        do { result = .success(try await body()) } catch { result = .failure(error) }
        do { try await preparation.end() } catch { printError("warning: \(error); 'tern heal' tries again") }
        return try result.get()
    }

    /// Calls `struck` once the faults act on their `hosts`, and returns when they have healed.
    package func strike(_ group: FaultGroup, on hosts: [[String]], struck: () -> Void = {}) async throws {
        let parts = group.timedParts.map {
            TimedFault($0.kind, milliseconds: $0.milliseconds > 0 ? $0.milliseconds : nil)
        }
        let held = try await none.striking(parts, on: hosts, seed: .random(in: 0 ... .max))
        struck()
        try await held.last()
    }

    /// Strikes with the faults of the list in turn, and returns when the struck masters are ready again.
    package func run(_ list: String, milliseconds: Int?) async throws {
        try layout.requireRights("to inject faults into hosts")
        guard HostHealth.isRunning(layout) else {
            throw CommandFailure("the cluster does not run here: 'make up' or 'tern up' starts it")
        }
        let groups = try FaultGroup.list(list, on: layout.faultHosts, at: place, milliseconds: milliseconds)
        try requireTools(for: groups)
        let calls = try MasterCalls(layout)
        do {
            try await Signals.cancelling {
                try await prepared(for: groups) { for group in groups { try await run(group, calls) } }
            }
        } catch is CancellationError { throw CommandEnd(.interrupted) }
    }

    private func run(_ group: FaultGroup, _ calls: MasterCalls) async throws {
        var hosts: FaultHosts = layout.faultHosts
        if group.choices.contains(where: \.needsLeader) { hosts.leader = try await calls.leader().name }
        let placed: [[String]] = try hosts.placeAll(group.choices, turn: .random(in: 0 ... .max))
        try await strike(group, on: placed) {
            for (part, names) in zip(group.parts, placed) { printLine("\(part) (\(names.joined(separator: " ")))") }
        }
        for master in layout.masters where placed.joined().contains(master.name) {
            try await calls.waitUntilReady(master)
        }
    }

    /// Asks the test in `directory` for the faults. Without `waits`, it returns once they act.
    package static func ask(_ directory: TestDirectory, for list: String, milliseconds: Int?, waits: Bool) async throws
    {
        let layout = try Layout(baseDirectory: directory.path)
        // The test checks the names of nodes itself. Only a turn over all of them needs their number.
        let nodes: Int = list.contains("@each") ? try await MasterCalls(layout).nodeCount() : simulatedNodesMax
        let hosts = FaultHosts(masters: layout.masters.count, workers: nodes)
        let groups = try FaultGroup.list(list, on: hosts, at: .test, milliseconds: milliseconds)
        guard waits || groups.count == 1 else {
            throw CommandFailure("--no-wait takes no faults that are injected in turn")
        }
        let tls = try FaultableCluster(layout).administrator
        for group in groups {
            try await withThrowingDiscardingTaskGroup { requests in
                for part in group.timedParts {
                    requests.addTask {
                        try await FaultRequest.send("\(part)", to: directory, tls: tls) { title in
                            printLine(title)
                            return waits
                        }
                    }
                }
            }
        }
    }

    private static let simulatedNodesMax: Int = 100
}
