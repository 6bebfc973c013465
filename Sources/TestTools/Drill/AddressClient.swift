// A client of the address that the masters share. Like kubectl, it opens a connection for each request. Requests
// overlap, so that one which waits for a dead holder does not lengthen the measured pause.
import API
import APIClient
import ChaosCore
import NetHTTP
import Synchronization

/// What the client of the shared address saw during one fault.
package struct AddressEffect: Sendable {
    /// Milliseconds of the longest pause between answers; nil if there was no answer.
    package var pause: Int?
    /// The masters that answered at the address.
    package var holders: Set<String>
    /// Whether the fault took the holder away, so that another master had to answer.
    package var mustMove: Bool

    package init(pause: Int?, holders: Set<String>, mustMove: Bool) {
        (self.pause, self.holders, self.mustMove) = (pause, holders, mustMove)
    }
}

package final class AddressClient: Sendable {
    /// With the time-out of a request, this bounds the number of open connections.
    private static let intervalMilliseconds: Int = 250
    private static let answerMillisecondsMax: Int = 20_000

    private struct State {
        var gap: GapMeter = GapMeter()
        var holders: Set<String> = []
        /// The answered request that began last.
        var latest: (began: Moment, holder: String)?
        var failure: String = "no request has ended"
    }

    private let address: String
    private let connect: @Sendable () throws -> RESTClient
    private let state: Mutex<State> = Mutex(State())

    package init(address: String, connect: @escaping @Sendable () throws -> RESTClient) {
        (self.address, self.connect) = (address, connect)
    }

    /// Asks until the task is cancelled.
    func run(_ journal: Journal) async {
        await withDiscardingTaskGroup { requests in
            repeat { requests.addTask { await self.ask(journal) } } while await pause(Self.intervalMilliseconds)
        }
    }

    /// The master that answers a request which begins from now on.
    func holder(_ journal: Journal) async throws -> String {
        let asked: Moment = journal.now
        while journal.now < asked + Self.answerMillisecondsMax {
            if let latest = state.withLock({ $0.latest }), latest.began >= asked { return latest.holder }
            try await Task.sleep(for: .milliseconds(100))
        }
        throw DrillError(
            "no master answers at the virtual IP \(address): \(state.withLock { $0.failure }); "
                + "on each master: journalctl -u tern-address")
    }

    func begin(_ now: Moment) {
        state.withLock { state in
            state.gap.begin(now)
            state.holders = []
        }
    }

    /// The effect since `begin`.
    func effect(at now: Moment, mustMove: Bool) -> AddressEffect {
        state.withLock { AddressEffect(pause: $0.gap.gap(now), holders: $0.holders, mustMove: mustMove) }
    }

    private func ask(_ journal: Journal) async {
        let began: Moment = journal.now
        do {
            let client: RESTClient = try connect()
            defer { Task { await client.shutdown() } }
            let status: JSON = try await client.raw("GET", "/tern/status").json
            guard let holder = status["name"]?.string else { throw DrillError("the answer names no master") }
            // A master tells its status alone, but needs a majority for this.
            _ = try await client.get(.jobs, namespace: Canary.namespace, name: Canary.name)
            let now: Moment = journal.now
            state.withLock { state in
                state.gap.acknowledge(now)
                state.holders.insert(holder)
                if began >= state.latest?.began ?? 0 { state.latest = (began, holder) }
            }
        } catch { state.withLock { $0.failure = "\(error)" } }
    }
}
