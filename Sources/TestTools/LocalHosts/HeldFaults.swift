// The one way in which `tern fault`, `tern drill` and `chaos` strike a development cluster. Each fault on each host is
// held by a keeper, `tern dev hold`, which heals it when its time is up or when the command ends in any way.
import ChaosCore
import Glibc
import Polling
import System

/// Faults that act now. Call `end` whatever happens, to learn whether they have healed.
///
///     let held = try await HeldFaults(folder, program: tern).striking(parts, on: hosts, seed: 7)
///     try await held.last()
package struct HeldFaults: Sendable {
    private struct Keeper: Sendable {
        let title: String
        let line: KeeperLine
        let pid: pid_t
        let isTimed: Bool
    }

    /// A keeper restarts up to seven masters before it answers.
    private static let answer: Wait = Wait(seconds: 900, every: .milliseconds(10))
    private let folder: String
    private let program: String
    /// For each fault, the keepers of its hosts.
    private var keepers: [[Keeper]] = []

    /// No faults yet. `folder` has the cluster's `.tern`, and `program` is `tern`.
    package init(_ folder: String, program: String) { (self.folder, self.program) = (folder, program) }

    private var log: String { "\(folder)/.tern/log/faults.log" }

    /// Whether `preparing` restarts the masters.
    package static func needPreparation(_ kinds: Set<FaultKind>) -> Bool {
        kinds.contains { $0 == .clock || ($0.needsDisk && FaultTools.hasDisks) }
    }

    /// Gives the masters the disks and clocks of their own that the kinds need, until `end`.
    package func preparing(_ kinds: Set<FaultKind>) async throws -> HeldFaults {
        guard Self.needPreparation(kinds) else { return self }
        let list = kinds.filter { $0 == .clock || $0.needsDisk }.map { "\($0.rawValue)@leader" }.sorted()
            .joined(separator: ",")
        return try await adding([[("the preparation of the masters", [list, "--prepare"], false)]])
    }

    /// Begins the faults in their order, each on all its hosts at once. One without a chosen length lasts until `end`.
    /// If one cannot begin, the others are healed.
    package func striking(_ parts: [TimedFault], on hosts: [[String]], seed: UInt64) async throws -> HeldFaults {
        let orders: [[Order]] = zip(parts, hosts).map { part, hosts in
            guard let choice = part.choice else { preconditionFailure("\(part) targets no host") }
            return hosts.map { host in
                let fault = TimedFault(.host(choice.narrowed(to: host)), milliseconds: part.chosenMilliseconds)
                return ("\(fault)", ["\(fault)", "--seed", "\(seed)"], part.chosenMilliseconds != nil)
            }
        }
        return try await adding(orders)
    }

    /// Returns when the faults that have a length have healed, and ends the others. Cancellation heals all at once.
    package func last() async throws {
        do {
            while keepers.joined().contains(where: { $0.isTimed && !$0.line.isClosed }) {
                try await Task.sleep(for: .milliseconds(20))
            }
        } catch {
            try await end()
            throw error
        }
        try await end()
    }

    /// Heals the faults, the last one first, also in a cancelled task. Throws if one did not last or did not heal.
    package func end() async throws {
        let failures: [String] = try await Task {
            var failures: [String] = []
            for fault in keepers.reversed() {
                for keeper in fault { keeper.line.release() }
                for keeper in fault {
                    if try await Self.answer.until({ keeper.line.isClosed }) { _ = Subprocess.wait(for: keeper.pid) }
                    failures += failure(of: keeper).map { ["\(keeper.title): \($0)"] } ?? []
                }
            }
            return failures
        }.value
        guard failures.isEmpty else { throw FaultRefusal(failures.joined(separator: "; ")) }
    }

    private func failure(of keeper: Keeper) -> String? {
        switch keeper.line.news.last {
        case .healed: nil
        case .failed(let reason): reason
        case .acts, nil: "its process has not healed it; see \(log), and run 'tern heal'"
        }
    }

    private typealias Order = (title: String, words: [String], isTimed: Bool)

    private func adding(_ orders: [[Order]]) async throws -> HeldFaults {
        var held = self
        do {
            for fault in orders {
                guard try await held.begin(fault) else { throw FaultRefusal("a fault has not begun; see \(log)") }
            }
        } catch {
            // A keeper's own reason comes first.
            try await held.end()
            throw error
        }
        return held
    }

    /// Returns whether the fault acts on all its hosts.
    private mutating func begin(_ orders: [Order]) async throws -> Bool {
        keepers.append([])
        for order in orders {
            let (line, pid) = try KeeperLine.launch([program, "dev", "hold", folder] + order.words, log: log)
            keepers[keepers.count - 1].append(Keeper(title: order.title, line: line, pid: pid, isTimed: order.isTimed))
        }
        let lines: [KeeperLine] = keepers[keepers.count - 1].map(\.line)
        _ = try await Self.answer.until { lines.allSatisfy { $0.isClosed || !$0.news.isEmpty } }
        return lines.allSatisfy { $0.news.first == .acts }
    }
}
