// Measures this machine's disk and links for `tern init` and `tern join`, and prints what the figures mean.
import Glibc
import NIOCore
import NIOPosix
import NetBalancer
import Operations
import Program
import System

package enum HardwareReport {
    /// Prints the median of three synced writes.
    package static func disk(_ directory: String) throws {
        let path: String = "\(directory)/sync-probe"
        let file: Int32 = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw FileError("open", path) }
        defer { close(file) }
        unlink(path)
        let block: [UInt8] = [UInt8](repeating: 1, count: 4096)
        let times: [Duration] = try (0..<3).map { _ in
            try ContinuousClock().measure {
                guard pwrite(file, block, block.count, 0) == block.count, fdatasync(file) == 0 else {
                    throw FileError("write", path)
                }
            }
        }
        printLine(HardwareVerdict.disk(syncSeconds: times.sorted()[1] / .seconds(1)))
    }

    package static func links(to masters: [Backend], from role: ServiceFlags.Role) async {
        for master in masters {
            do {
                printLine(HardwareVerdict.link(to: master.host, seconds: try await roundTrip(to: master), from: role))
            } catch { printLine("\(master.host) \(silence(error)), so the link to it is not measured.") }
        }
    }

    /// Says in words why a connection failed. A join command also lists the masters that are down.
    private static func silence(_ error: any Error) -> String {
        let cause: any Error = (error as? NIOConnectionError)?.connectionErrors.first?.error ?? error
        if let failure = cause as? IOError {
            let reason: String = String(cString: strerror(failure.errnoCode))
            return failure.errnoCode == ECONNREFUSED ? "runs no master now" : "cannot be reached (\(reason))"
        }
        if case .connectTimeout = cause as? ChannelError { return "does not answer" }
        return cause is NIOConnectionError ? "has no address in DNS" : "cannot be reached (\(cause))"
    }

    /// The kernel's time for the handshake of a new connection.
    private static func roundTrip(to master: Backend) async throws -> Double {
        let channel: any Channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
            .connectTimeout(.seconds(3)).connect(host: master.host, port: master.port).get()
        defer { channel.close(promise: nil) }
        guard let socket = channel as? any SocketOptionProvider else { throw ChannelError.operationUnsupported }
        return try await socket.getTCPInfo().map { Double($0.tcpi_rtt) / 1e6 }.get()
    }
}
