// Keeps the nftables tables that the worker writes as whole scripts. It remembers each table's image with what the
// kernel made of it, and writes the image again when the table differs. Tables of other programs are never read.
import API
import KernelNetwork
import Synchronization

package final class KeptTables: Sendable {
    private struct Kept {
        var image: TableImage
        var content: TableContent
    }

    private struct State {
        var tables: [TableID: Kept] = [:]
        /// Why the last script for a table, or its repair, failed.
        var failures: [TableID: String] = [:]
        /// The kernel's generation of rules at which all tables were right.
        var verifiedGeneration: UInt32?
    }

    private let state = Mutex(State())

    package init() {}

    /// The tables that are not as they should be, each with the reason.
    package var failures: [TableID: String] { state.withLock { $0.failures } }

    /// Whether a table of this name should exist.
    package func has(_ name: String) -> Bool {
        state.withLock { $0.tables.contains { $0.key.name == name && $0.value.content.identity != nil } }
    }

    /// Runs a script as one transaction. The part for each table must begin with the line `table FAMILY NAME {}`, and
    /// replace or delete the table. With `isOptional`, a refusal is thrown but does not count among the `failures`.
    package func load(_ script: String, isOptional: Bool = false) throws {
        let tables = NFTables.declaredTables(script).map { TableID($0) }
        try state.withLock { state in
            let images: [TableImage]
            do {
                images = try NFTables().compile(script)
                try TableImage.write(images)
            } catch {
                if !isOptional { for table in tables { state.failures[table] = "\(error)" } }
                throw error
            }
            // A table that cannot be read back must not be repaired with its earlier image.
            for table in tables { (state.tables[table], state.failures[table]) = (nil, nil) }
            let reader = try RuleReader()
            for image in images {
                let table = TableID(image.table)
                state.tables[table] = Kept(image: image, content: try .read(table, reader))
            }
        }
    }

    /// Keeps a table as an earlier worker left it, until the first `load` for it. Returns whether the table exists.
    @discardableResult package func adopt(_ table: TableID) throws -> Bool {
        try state.withLock { state in
            let content = try TableContent.read(table, try RuleReader())
            guard state.tables[table] == nil, content.identity != nil else { return content.identity != nil }
            let image = try TableImage(KernelTable(family: table.family.number, table.name), try RuleReader())
            state.tables[table] = Kept(image: image, content: content)
            return true
        }
    }

    /// Writes the tables again that another program has changed, removed or brought back, and returns them.
    package func repair(_ reader: RuleReader) throws -> [TableID] {
        try state.withLock { state in
            let generation = try reader.generation()
            guard generation != state.verifiedGeneration else { return [] }
            var (repaired, isComplete): ([TableID], Bool) = ([], true)
            for (table, kept) in state.tables where try TableContent.read(table, reader) != kept.content {
                do {
                    try TableImage.write([kept.image])
                    state.tables[table]?.content = try .read(table, reader)
                    if state.failures[table]?.hasPrefix(Self.repairFailure) == true { state.failures[table] = nil }
                    repaired.append(table)
                } catch {
                    state.failures[table] = "\(Self.repairFailure)\(error)"
                    isComplete = false
                }
            }
            if isComplete { state.verifiedGeneration = generation }
            return repaired.sorted { $0.description < $1.description }
        }
    }

    private static let repairFailure = "it cannot be written again: "
}

extension TableID {
    fileprivate init(_ table: KernelTable) { self.init(table.family == IPFamily.v4.number ? .v4 : .v6, table.name) }
}
