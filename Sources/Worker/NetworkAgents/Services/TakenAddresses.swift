// Tells the masters which load balancers' addresses this node has taken, for the cluster's history. An address often
// moves just when a master has died too, so a report is repeated until it is stored or the address has moved on.
import API
import Health
import Logging
import Synchronization

package final class TakenAddresses: Sendable {
    /// Workers that start together settle their addresses within this time.
    private static let pause: Duration = .seconds(2)

    /// The time at which each was taken, in milliseconds since 1970.
    private let unreported: Mutex<[IPAddress: Int64]> = Mutex([:])
    private let changes: (stream: AsyncStream<Void>, continuation: AsyncStream<Void>.Continuation) =
        AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))

    /// Never blocks, because the announcer's thread calls it.
    func note(_ address: IPAddress, isHeld: Bool) {
        unreported.withLock { $0[address] = isHeld ? Int64(Timestamp.nowSeconds() * 1000) : nil }
        changes.continuation.yield()
    }

    /// Runs until the task is cancelled.
    package func keepReporting(_ node: String, _ client: any ObjectClient, _ logger: Logger) async throws {
        for await _ in changes.stream {
            try await Task.sleep(for: Self.pause)
            do throws(StatusError) { try await report(node, client) } catch {
                logger.debug("load balancers: a taken address is not reported yet: \(error)")
                changes.continuation.yield()
            }
        }
    }

    private func report(_ node: String, _ client: any ObjectClient) async throws(StatusError) {
        while let (address, time) = unreported.withLock({ $0.min { $0.value < $1.value } }) {
            let event: JSON = BalancerMove.event(address, to: node, at: time)
            do throws(StatusError) { _ = try await client.create(.events, namespace: event.namespace, event) } catch {
                guard error.isAlreadyExists else { throw error }
            }
            unreported.withLock { if $0[address] == time { $0[address] = nil } }
        }
    }
}
