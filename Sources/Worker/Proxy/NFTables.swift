// Calls libnftables, which is loaded at run time so that masters do not need it. One script is one atomic
// transaction. Not thread-safe: its owner serialises the calls.
import API
import Glibc
import Network

/// The library cannot be loaded, or the kernel refused a script.
package enum NFTablesError: Error, Sendable, Hashable, CustomStringConvertible {
    case libraryMissing(String)
    case refused(String)

    package var description: String {
        switch self {
        case .libraryMissing(let reason): "libnftables cannot be loaded (install libnftables1): \(reason)"
        case .refused(let reason): "nftables refused the rules: \(reason)"
        }
    }
}

package final class NFTables {
    private typealias NewContextFunction = @convention(c) (UInt32) -> OpaquePointer?
    private typealias RunFunction = @convention(c) (OpaquePointer, UnsafePointer<CChar>) -> Int32
    private typealias EnableBufferFunction = @convention(c) (OpaquePointer) -> Int32
    private typealias GetBufferFunction = @convention(c) (OpaquePointer) -> UnsafePointer<CChar>?
    private typealias FreeFunction = @convention(c) (OpaquePointer) -> Void

    private let context: OpaquePointer
    private let runCommand: RunFunction
    private let output: GetBufferFunction
    private let errors: GetBufferFunction
    private let free: FreeFunction

    package init() throws(NFTablesError) {
        guard let library = dlopen("libnftables.so.1", RTLD_NOW) else {
            throw .libraryMissing(String(cString: dlerror()))
        }
        func symbol(_ name: String) throws(NFTablesError) -> UnsafeMutableRawPointer {
            guard let address = dlsym(library, name) else { throw .libraryMissing("no \(name)") }
            return address
        }
        let newContext = unsafeBitCast(try symbol("nft_ctx_new"), to: NewContextFunction.self)
        runCommand = unsafeBitCast(try symbol("nft_run_cmd_from_buffer"), to: RunFunction.self)
        output = unsafeBitCast(try symbol("nft_ctx_get_output_buffer"), to: GetBufferFunction.self)
        errors = unsafeBitCast(try symbol("nft_ctx_get_error_buffer"), to: GetBufferFunction.self)
        free = unsafeBitCast(try symbol("nft_ctx_free"), to: FreeFunction.self)
        let bufferOutput = unsafeBitCast(try symbol("nft_ctx_buffer_output"), to: EnableBufferFunction.self)
        let bufferErrors = unsafeBitCast(try symbol("nft_ctx_buffer_error"), to: EnableBufferFunction.self)
        guard let created = newContext(0) else { throw .libraryMissing("no context") }
        context = created
        guard bufferOutput(context) == 0, bufferErrors(context) == 0 else { throw .libraryMissing("no buffers") }
    }

    deinit { free(context) }

    /// Runs a script as one transaction and returns its output.
    @discardableResult
    package func run(_ script: String) throws(NFTablesError) -> String {
        let status = runCommand(context, script)
        let printed = output(context).map { String(cString: $0) } ?? ""
        let errorOutput = errors(context).map { String(cString: $0) } ?? ""
        guard status == 0 else { throw .refused(String(errorOutput.prefix(2000))) }
        return printed
    }

    /// Removes tables; skips those that do not exist.
    package func remove(_ tables: [String], _ families: [IPFamily]) throws {
        let socket = try NetfilterSocket()
        for family in families {
            for table in tables where try socket.hasTable(table, family) {
                try run("delete table \(family.keyword) \(table)\n")
            }
        }
    }
}
