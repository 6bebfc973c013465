// Writes whole nftables tables from scripts. libnftables parses the sets of all tables before it runs a script, and
// crashes on some that newer versions have written. So it only ever runs in an empty network namespace, and the tables
// that it makes there are copied to the node over netlink. It is loaded at run time, so that masters do not need it.
import Glibc
import KernelNetwork

/// The library cannot be loaded, a script was refused, or a table cannot be copied.
package enum NFTablesError: Error, Sendable, Hashable, CustomStringConvertible {
    case libraryMissing(String)
    case refused(String)
    case keepsChanging(set: String, table: String)

    package var description: String {
        switch self {
        case .libraryMissing(let reason): "libnftables cannot be loaded (install libnftables1): \(reason)"
        case .refused(let reason): "nftables refused the rules: \(reason)"
        case .keepsChanging(let set, let table): "the set \(set) of \(table) changes whenever it is read"
        }
    }
}

package struct NFTables: Sendable {
    package init() {}

    /// Replaces the script's tables in one transaction. The script sees no table but its own. A table that it declares
    /// with the line `table FAMILY NAME {}` and then deletes is removed. `device` is the one that the script names.
    package func run(_ script: String, device: String? = nil) throws {
        try TableImage.write(try compile(script, device: device))
    }

    /// Removes the tables for which `isRemoved` returns true.
    package func remove(where isRemoved: (KernelTable) -> Bool) throws(NetlinkError) {
        try TableImage.write(try RuleReader().tables().filter(isRemoved).map { TableImage(absent: $0) })
    }

    /// Returns the tables as the script leaves them, without changing the node's.
    func compile(_ script: String, device: String? = nil) throws -> [TableImage] {
        let made = try EmptyNetwork.run(device: device) {
            try Library().run(script)
            let reader = try RuleReader()
            return try reader.tables().map { try TableImage($0, reader) }
        }
        let deleted = Self.declaredTables(script).filter { table in !made.contains { $0.table == table } }
        return deleted.map { TableImage(absent: $0) } + made
    }

    static func declaredTables(_ script: String) -> [KernelTable] {
        script.utf8.split(separator: UInt8(ascii: "\n")).map { Substring($0) }.compactMap { line in
            guard line.hasPrefix("table "), line.hasSuffix(" {}") else { return nil }
            let words = line.split(separator: " ")
            return KernelTable(keyword: String(words[1]), String(words[2]))
        }
    }
}

/// A context of libnftables, for the network namespace in which it was created.
private final class Library {
    private typealias NewContextFunction = @convention(c) (UInt32) -> OpaquePointer?
    private typealias RunFunction = @convention(c) (OpaquePointer, UnsafePointer<CChar>) -> Int32
    private typealias EnableBufferFunction = @convention(c) (OpaquePointer) -> Int32
    private typealias GetBufferFunction = @convention(c) (OpaquePointer) -> UnsafePointer<CChar>?
    private typealias FreeFunction = @convention(c) (OpaquePointer) -> Void

    private let context: OpaquePointer
    private let runCommand: RunFunction
    private let errors: GetBufferFunction
    private let free: FreeFunction

    init() throws(NFTablesError) {
        guard let library = dlopen("libnftables.so.1", RTLD_NOW) else {
            throw .libraryMissing(String(cString: dlerror()))
        }
        func symbol(_ name: String) throws(NFTablesError) -> UnsafeMutableRawPointer {
            guard let address = dlsym(library, name) else { throw .libraryMissing("no \(name)") }
            return address
        }
        let newContext = unsafeBitCast(try symbol("nft_ctx_new"), to: NewContextFunction.self)
        runCommand = unsafeBitCast(try symbol("nft_run_cmd_from_buffer"), to: RunFunction.self)
        errors = unsafeBitCast(try symbol("nft_ctx_get_error_buffer"), to: GetBufferFunction.self)
        free = unsafeBitCast(try symbol("nft_ctx_free"), to: FreeFunction.self)
        let bufferOutput = unsafeBitCast(try symbol("nft_ctx_buffer_output"), to: EnableBufferFunction.self)
        let bufferErrors = unsafeBitCast(try symbol("nft_ctx_buffer_error"), to: EnableBufferFunction.self)
        guard let created = newContext(0) else { throw .libraryMissing("no context") }
        context = created
        guard bufferOutput(context) == 0, bufferErrors(context) == 0 else { throw .libraryMissing("no buffers") }
    }

    deinit { free(context) }

    func run(_ script: String) throws(NFTablesError) {
        guard runCommand(context, script) != 0 else { return }
        throw .refused(String((errors(context).map { String(cString: $0) } ?? "").prefix(2000)))
    }
}
