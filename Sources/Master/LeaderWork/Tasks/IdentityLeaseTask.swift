// Keeps a Lease `apiserver-*` in kube-system for each master that answers, since programs count the API servers by
// them. The leader writes them all, and seldom: nothing in Tern reads them.
import API
import Crypto
import Logging
import Polling

/// Decides which of these Leases to write. No I/O.
package enum IdentityLeases {
    package enum Change: Equatable {
        case create(JSON)
        case renew(JSON)
        case remove(JSON)
    }

    package static let label: String = "apiserver.kubernetes.io/identity"
    private static let identity: String = "kube-apiserver"
    private static let durationSeconds: Int64 = 3600
    private static let renewSeconds: Int64 = 600

    /// `leases` are those with the label. `now` is in milliseconds since 1970.
    package static func changes(_ leases: [JSON], answering masters: [String], now: Int64) -> [Change] {
        func isOlder(_ lease: JSON, than seconds: Int64) -> Bool {
            guard let renewed = lease["spec", "renewTime"]?.string.flatMap(Timestamp.parts) else { return true }
            return now / 1000 - renewed.seconds > seconds
        }
        var others: [JSON] = leases.filter { $0.labels[label] == identity }
        var changes: [Change] = []
        for master in masters {
            let name: String = name(of: master)
            let old: JSON? = others.firstIndex { $0.name == name }.map { others.remove(at: $0) }
            if let old, !isOlder(old, than: renewSeconds) { continue }
            var lease: JSON = LeaderLease.renewed(old, name: name, holder: name, now: now)
            lease["spec", "leaseDurationSeconds"] = .int(durationSeconds)
            lease["metadata", "labels", label] = .string(identity)
            lease["metadata", "labels", "kubernetes.io/hostname"] =
                Names.labelValue(master).isEmpty ? JSON?.some(.string(master)) : JSON?.none
            changes.append(old == nil ? .create(lease) : .renew(lease))
        }
        let expired: [JSON] = others.filter { isOlder($0, than: $0["spec", "leaseDurationSeconds"]?.int ?? 0) }
        return changes + expired.map(Change.remove)
    }

    /// The name that kube-apiserver takes on a host with this name: 128 bits of a hash, in base 32.
    package static func name(of host: String) -> String {
        let framed: [UInt8] = [host, identity].flatMap { (text: String) -> [UInt8] in
            [UInt8(truncatingIfNeeded: text.utf8.count >> 8), UInt8(truncatingIfNeeded: text.utf8.count)] + text.utf8
        }
        let hash: [UInt8] = SHA256.hash(data: framed).prefix(16) + [0]
        let alphabet: [Character] = Array("abcdefghijklmnopqrstuvwxyz234567")
        let letters: [Character] = stride(from: 0, to: 128, by: 5).map { (bit: Int) -> Character in
            let pair: Int = Int(hash[bit / 8]) << 8 | Int(hash[bit / 8 + 1])
            return alphabet[pair >> (11 - bit % 8) & 31]
        }
        return "apiserver-" + String(letters)
    }
}

package final class IdentityLeaseTask: LeaderTask {
    package static let taskName: LeaderTaskName = .identityLeases
    private static let period: Duration = .seconds(30)
    private static let namespace: String = "kube-system"
    private let answering: @Sendable () async -> [String]
    private let logger: Logger
    private let task: RestartableTask = RestartableTask()

    /// `answering` gives the names of the masters that answer now.
    package init(_ logger: Logger, answering: @escaping @Sendable () async -> [String]) {
        (self.logger, self.answering) = (logger, answering)
    }

    package func begin(_ term: LeaderTerm) { task.begin { await self.run(term.client) } }

    package func end() { task.end() }

    /// It waits first, so that a new leader does more urgent work before.
    private func run(_ client: any ObjectClient) async {
        await Periodic(every: Self.period, pausesFirst: true).run {
            do throws(StatusError) { try await reconcile(client) } catch {
                if !Task.isCancelled { logger.warning("failed to update the Leases of the API servers: \(error)") }
            }
        }
    }

    private func reconcile(_ client: any ObjectClient) async throws(StatusError) {
        let masters: [String] = await answering()
        let leases: [JSON] = try await client.list(
            .leases, namespace: Self.namespace, ListOptions(labelSelector: IdentityLeases.label)
        ).items
        for change in IdentityLeases.changes(leases, answering: masters, now: Int64(Timestamp.nowSeconds() * 1000)) {
            switch change {
            case .create(let lease): _ = try await client.create(.leases, namespace: Self.namespace, lease)
            case .renew(let lease):
                _ = try await client.update(.leases, namespace: Self.namespace, name: lease.name, lease)
            case .remove(let lease):
                try await client.delete(
                    .leases, namespace: Self.namespace, name: lease.name, DeleteOptions(uid: lease.uid))
            }
        }
    }
}
