// Keeps the worker's list of masters up to date, because masters can be added after the worker has joined. It fetches
// their addresses from the API and saves them for the next start. Addresses from the flags are always kept, because the
// masters may not know that they are reachable there.
import API
import APIClient
import Logging
import NIOCore
import NetBalancer
import NetHTTP

package struct MasterList: Sendable {
    static let path = "/tern/settings"
    static let period: Duration = .seconds(20)
    static let mastersMax = 64
    let configured: [Backend]
    let file: String
    let client: RESTClient
    let balancer: Balancer
    let logger: Logger
    /// Called with all the settings that a master returned.
    var onSettings: @Sendable (JSON) async -> Void = { _ in }

    /// The masters listed in a file; empty if it cannot be read.
    package static func known(_ file: String) -> [Backend] {
        guard Files.exists(file) else { return [] }
        do {
            return try Files.text(file).split(separator: "\n").prefix(mastersMax).compactMap { Backend(String($0)) }
        } catch { return [] }
    }

    /// Refreshes the list periodically until the task is cancelled.
    func run() async {
        var complaint = ""
        while !Task.isCancelled {
            do {
                try await refresh()
                complaint = ""
            } catch {
                if complaint != "\(error)" { logger.info("the masters' addresses are not known: \(error)") }
                complaint = "\(error)"
            }
            do { try await Task.sleep(for: Self.period) } catch { return }
        }
    }

    private func refresh() async throws {
        let answer = try await client.raw("GET", Self.path)
        // Masters of earlier versions have no such path.
        guard answer.status == 200 else { return }
        let settings = try JSON.parse(Array(answer.body.readableBytesView))
        await onSettings(settings)
        let told = settings["masters"]?.elements.compactMap(\.string) ?? []
        let masters = told.prefix(Self.mastersMax).compactMap { Backend($0) }.sorted()
        guard !masters.isEmpty, masters != Self.known(file) else { return }
        try Files.write(masters.map { "\($0)\n" }.joined(), to: file, isDurable: true)
        balancer.replace(Array(Set(configured + masters)).sorted())
        logger.notice("the cluster's masters", metadata: ["masters": "\(told.joined(separator: " "))"])
    }
}
