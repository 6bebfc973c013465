// Compares the machine with the tables that the node proxy has written, repairs what differs, and reports what it cannot
// repair. `SetupCheck` does the same for the parts of the worker.
import KernelNetwork
import NodeTrials
import ServiceRules

/// Blocks, and is not thread-safe.
package final class ServiceTableCheck {
    private let services: ServiceAgent
    private let tables: KeptTables
    private let board: TrialBoard
    private var reader: RuleReader?
    /// The kernel's generation of rules at the last round.
    private var generation: UInt32?

    package init(services: ServiceAgent, tables: KeptTables, board: TrialBoard) {
        (self.services, self.tables, self.board) = (services, tables, board)
    }

    /// Returns the time until the next round.
    package func round() -> Duration {
        var problems: [String: String] = [:]
        do { try repair() } catch { problems["the nftables tables for Services"] = "\(error)" }
        for (table, failure) in tables.failures { problems[table.part] = failure }
        problems["the rules for Services"] = services.failure
        board.recordSetup(problems)
        return SetupCheck.interval
    }

    private func repair() throws {
        let reader = try self.reader ?? RuleReader()
        self.reader = reader
        let current = try reader.generation()
        if current != generation || services.hasUnverifiedRules { services.repair() }
        generation = current
        for table in try tables.repair(reader) { board.repaired(table.part) }
    }
}
