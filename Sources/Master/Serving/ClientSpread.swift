// Sends a share of this master's clients to a master that has returned. Clients keep their connections, so after a
// rolling restart they would all stay on the master that restarted first. A balancer chooses where they go.
import API
import APIServer
import KVCore
import KVReplica
import NIOCore
import NetHTTP
import Objects
import Synchronization

package final class ClientSpread: Sendable {
    /// Bounds the handshakes after one return. `Rebalancer` moves a crowd of workers.
    private static let movesMax: Double = 200
    /// Balancers need some probes until they use a master that has returned.
    private static let delay: TimeAmount = .seconds(5)
    private static let key: Key = StoreKey.object(.endpoints, namespace: "default", name: "kubernetes")

    private let objects: ResourceStore
    private let http: HTTPServer
    private let address: String
    /// The masters that the Service `kubernetes` listed last.
    private let listed: Mutex<Set<String>> = Mutex([])

    /// `address` is this master's.
    package init(_ objects: ResourceStore, _ http: HTTPServer, address: String) {
        (self.objects, self.http, self.address) = (objects, http, address)
    }

    /// The share of a master's clients that belongs to the masters that were added.
    package static func share(before: Set<String>, now: Set<String>, own: String, connections: Int) -> Double {
        guard before.contains(own), now.contains(own), connections > 0 else { return 0 }
        return min(Double(now.subtracting(before).count) / Double(now.count), movesMax / Double(connections))
    }

    /// Follows the Service's endpoints for as long as this object lives.
    package func start(on eventLoop: any EventLoop) {
        StoreFollower(objects.store, prefix: StoreKey.prefix(.endpoints, namespace: "default"), on: eventLoop) {
            [weak self] notification in
            switch notification {
            case .changed(_, let events) where !events.contains(where: { $0.current.key == Self.key }): break
            case .began, .changed: eventLoop.execute { [weak self] in self?.compare(on: eventLoop) }
            case .reached, .lost: break
            }
        }.start()
    }

    private func compare(on eventLoop: any EventLoop) {
        let endpoints: JSON = objects.reader().get(.endpoints, namespace: "default", name: "kubernetes") ?? [:]
        let addresses: [JSON] = endpoints[list: "subsets"].flatMap { $0[list: "addresses"] }
        let now = Set(addresses.compactMap { $0["ip"]?.string })
        let before = listed.withLock { exchange(&$0, with: now) }
        let share = Self.share(before: before, now: now, own: address, connections: http.connectionCount)
        if share > 0 { eventLoop.scheduleTask(in: Self.delay) { [http] in http.shed(share: share) } }
    }
}
