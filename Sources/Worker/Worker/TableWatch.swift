// Checks regularly that the worker's nftables tables exist: a restart of the machine's own nftables service removes
// every table, and with them Services, DNS and the connection to the API.
import API
import Logging
import Network
import Proxy

struct TableWatch {
    static let checkInterval: Duration = .seconds(10)
    private let families: [IPFamily]
    private let logger: Logger

    /// `families` are those in which the node has a table.
    init(_ families: [IPFamily], _ logger: Logger) { (self.families, self.logger) = (families, logger) }

    /// Runs until the task is cancelled; calls `repair` when `NodeTable`, which redirects the API and DNS Services, is
    /// gone. That table stands for all of the worker's tables, because they are normally removed together.
    func run(_ repair: @Sendable () throws -> Void) async {
        while !Task.isCancelled {
            do { try await Task.sleep(for: Self.checkInterval) } catch { return }
            do {
                let socket = try NetfilterSocket()
                if try families.allSatisfy({ try socket.hasTable(NodeTable.name, $0) }) { continue }
                logger.warning("the node's tables of the packet filter are gone; they are made again")
                try repair()
            } catch {
                logger.error("packet filter: \(error)")
            }
        }
    }
}
