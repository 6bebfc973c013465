// Keeps the worker's list of masters up to date, because masters can be added after the worker has joined. It fetches
// their addresses from the API and saves them in a file, which the node proxy follows. That also keeps the addresses
// from the flags, because the masters may not know that they are reachable there.
import API
import APIClient
import Logging
import NIOCore
import NetBalancer
import NetHTTP
import Polling
import System

package struct MasterList: Sendable {
    /// The path at which a master serves the cluster's settings, including the addresses of all masters.
    static let settingsPath = "/tern/settings"
    static let refreshInterval: Duration = .seconds(20)
    /// The pause after a failure, and for `eagerTime` after a change of the masters. A worker that misses a new master
    /// knows no living one when the old ones die.
    private static let eagerInterval: Duration = .seconds(1)
    /// The master that answers may hear of a change a little later than the worker.
    private static let eagerTime: Duration = .seconds(3)
    static let mastersMax = 64
    /// The file in which the fetched addresses are saved, one per line.
    let file: String
    package let client: RESTClient
    package let logger: Logger
    /// When the endpoints of the Service `kubernetes` have changed last.
    let changedAt: @Sendable () -> ContinuousClock.Instant
    /// Called with all the settings that a master returned.
    var onSettings: @Sendable (JSON) async -> Void = { _ in }

    package init(
        file: String, client: RESTClient, logger: Logger,
        changedAt: @escaping @Sendable () -> ContinuousClock.Instant,
        onSettings: @escaping @Sendable (JSON) async -> Void = { _ in }
    ) {
        self.file = file
        self.client = client
        self.logger = logger
        self.changedAt = changedAt
        self.onSettings = onSettings
    }

    /// The masters listed in a file; empty if it cannot be read.
    package static func saved(_ file: String) -> [Backend] {
        guard Files.exists(file) else { return [] }
        do {
            return try Files.text(file).split(byte: "\n").prefix(mastersMax).compactMap { Backend(String($0)) }
        } catch { return [] }
    }

    /// Refreshes the list periodically until the task is cancelled.
    package func run() async {
        var refreshedAt: ContinuousClock.Instant = .now - Self.refreshInterval
        await Periodic(every: Self.eagerInterval).run {
            if refreshedAt + Self.refreshInterval <= .now || refreshedAt < changedAt() + Self.eagerTime {
                try await refresh()
                refreshedAt = .now
            }
        } onNewFailure: {
            logger.info("cannot fetch the masters' addresses: \($0)")
        }
    }

    private func refresh() async throws {
        let response = try await client.raw("GET", Self.settingsPath)
        guard response.status == 200 else { throw WorkerError("status \(response.status)") }
        let settings = try response.json
        await onSettings(settings)
        let published = settings["masters"]?.elements.compactMap(\.string) ?? []
        let masters = published.prefix(Self.mastersMax).compactMap { Backend($0) }.sorted()
        guard !masters.isEmpty, masters != Self.saved(file) else { return }
        try Files.write(masters.map { "\($0)\n" }.joined(), to: file, isDurable: true)
        logger.notice("the cluster's masters", metadata: ["masters": "\(published.joined(separator: " "))"])
    }
}
