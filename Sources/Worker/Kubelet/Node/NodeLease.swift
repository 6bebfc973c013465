// Tells the masters that the node lives: by a heartbeat, or by renewing the node's Lease while heartbeats are
// refused. A failed renewal is retried soon, so that a leader change uses up little of the node's grace period.
import Fencing
import API
import Logging
import NodeHost
import Pods
import Polling
import System

/// Renews the Lease in a loop. Only one task may use it.
package struct NodeLease {
    package typealias Sleep = @Sendable (Nanoseconds) async throws -> Void

    /// Heartbeats that take the place of most renewals.
    package struct Heartbeats: Sendable {
        /// The time between two renewals while the heartbeats are confirmed.
        let renewEvery: Nanoseconds
        let send: @Sendable () async throws(StatusError) -> Void

        package init(renewEvery: Nanoseconds, send: @escaping @Sendable () async throws(StatusError) -> Void) {
            (self.renewEvery, self.send) = (renewEvery, send)
        }
    }

    private enum Beat {
        case confirmed
        /// The master or the link is slow, or the connection was lost. A renewal would fare no better.
        case unanswered
        /// Also if none was sent.
        case refused
    }

    /// Masters that take no heartbeats get none for so many turns.
    private static let refusalTurns: Int = 30
    private static let namespace = "kube-node-lease"
    private static let initialRetryDelay: Nanoseconds = .second / 5
    let configuration: KubeletConfiguration
    /// A client whose requests time out before the next renewal is due.
    let client: any ObjectClient
    /// Sleeps for the given time. Throws when the task is cancelled.
    let sleep: Sleep
    let logger: Logger
    let fence: FenceAgent?
    /// The Lease as last written; nil before the first successful write.
    private var lease: JSON?
    private let heartbeats: Heartbeats?
    /// Whether the last heartbeat was confirmed.
    private var isHeard: Bool = false
    /// Whether the log says that heartbeats are not confirmed.
    private var hasWarned: Bool = false
    private var backoff: Backoff<Nanoseconds>
    private var turnsWithoutHeartbeat: Int = 0
    /// The Node for which the Lease was last written, and the pauses since then. They stand in for a clock.
    private var written: (owner: String, age: Nanoseconds) = ("", 0)

    package init(
        _ configuration: KubeletConfiguration, client: any ObjectClient, logger: Logger, fence: FenceAgent? = nil,
        heartbeats: Heartbeats? = nil, sleep: @escaping Sleep
    ) {
        // A fencing worker's permit rests on renewals that the log has ordered.
        self.heartbeats = fence == nil ? heartbeats : nil
        backoff = Backoff(from: Self.initialRetryDelay, upTo: configuration.leaseRenewEvery)
        self.fence = fence
        self.configuration = configuration
        self.client = client
        self.sleep = sleep
        self.logger = logger
    }

    /// Renews the Lease until the task is cancelled. `nodeUID` returns an empty string until the node is registered.
    package mutating func run(nodeUID: @Sendable () -> String) async {
        while !Task.isCancelled {
            let owner = nodeUID()
            let delay: Nanoseconds = owner.isEmpty ? Self.initialRetryDelay : await report(owner)
            do { try await sleep(delay) } catch { return }
            written.age += delay
        }
    }

    /// Gives one sign of life, and returns the time until the next.
    private mutating func report(_ owner: String) async -> Nanoseconds {
        let wasHeard: Bool = isHeard
        let outcome: Beat = await beat(isRepeated: !wasHeard)
        isHeard = outcome == .confirmed
        // If busy masters got a write for each late heartbeat, they would never catch up.
        if wasHeard, !isHeard { return Self.initialRetryDelay }
        if outcome == .unanswered { return backoff.next() }
        if !isHeard || written.owner != owner || written.age >= heartbeats?.renewEvery ?? 0 {
            do throws(StatusError) {
                try await renew(owner)
                written = (owner, 0)
            } catch {
                logger.info("failed to renew the node's lease", metadata: ["error": "\(error)"])
                if !isHeard { return backoff.next() }
            }
        }
        backoff.reset()
        return configuration.leaseRenewEvery
    }

    /// Sends a heartbeat. A renewal follows if a repeated one is refused.
    private mutating func beat(isRepeated: Bool) async -> Beat {
        guard let heartbeats else { return .refused }
        guard turnsWithoutHeartbeat == 0 else {
            turnsWithoutHeartbeat -= 1
            return .refused
        }
        do throws(StatusError) {
            try await heartbeats.send()
            if hasWarned { logger.notice("heartbeats are confirmed again") }
            hasWarned = false
            return .confirmed
        } catch {
            if error.code == 403 || error.code == 404 { turnsWithoutHeartbeat = Self.refusalTurns }
            if !hasWarned, isRepeated || turnsWithoutHeartbeat > 0 {
                hasWarned = true
                logger.warning("heartbeats are not confirmed", metadata: ["error": "\(error)"])
            } else {
                logger.debug("a heartbeat is not confirmed", metadata: ["error": "\(error)"])
            }
            return error.code == 504 ? .unanswered : .refused
        }
    }

    private mutating func renew(_ owner: String) async throws(StatusError) {
        do throws(StatusError) {
            lease = try await write(lease ?? emptyLease, owner)
        } catch  where error.code == 409 || error.isNotFound {
            // Reread the Lease and retry. It already existed, an earlier response was lost, or it was deleted with its
            // Node.
            let found: JSON? = try await fetchLease()
            if let found { fence?.didFind(found) }
            lease = try await write(found ?? emptyLease, owner)
        }
    }

    /// The lease that the API server has now, if any.
    private func fetchLease() async throws(StatusError) -> JSON? {
        do throws(StatusError) {
            return try await client.get(.leases, namespace: Self.namespace, name: configuration.nodeName)
        } catch  where error.isNotFound {
            return nil
        }
    }

    /// Creates or updates the Lease. The owner reference is set each time, because a re-registered Node has a new UID,
    /// and the garbage collector would delete a Lease with the old one.
    private func write(_ base: JSON, _ nodeUID: String) async throws(StatusError) -> JSON {
        let name = configuration.nodeName
        var lease = base
        let owner: JSON = ["apiVersion": "v1", "kind": "Node", "name": .string(name), "uid": .string(nodeUID)]
        lease["metadata", "ownerReferences"] = .array([owner] + base.ownerReferences.filter { $0["kind"] != "Node" })
        lease["spec", "holderIdentity"] = .string(name)
        // As a stock kubelet's, the Lease outlasts three missed renewals.
        let seconds: Int64 = 4 * (heartbeats?.renewEvery ?? 0) / .second
        lease["spec", "leaseDurationSeconds"] = .int(max(configuration.leaseSeconds, seconds))
        lease["spec", "renewTime"] = .string(TimeText.microText(Clock.now()))
        let renewal: FenceAgent.Renewal? = fence?.willRenew(&lease)
        if fence == nil { (lease[note: .witnesses], lease[note: .testimony]) = (nil, nil) }
        let stored: JSON =
            lease.resourceVersion.isEmpty
            ? try await client.create(.leases, namespace: Self.namespace, lease)
            : try await client.update(.leases, namespace: Self.namespace, name: name, lease)
        if let renewal { fence?.didRenew(renewal, stored: stored) }
        return stored
    }

    private var emptyLease: JSON {
        [
            "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
            "metadata": ["name": .string(configuration.nodeName), "namespace": .string(Self.namespace)]
        ]
    }
}
