// Renews the node's Lease, its heartbeat to the masters. A failed renewal is retried soon, so that a leader change uses
// up as little of the Lease's duration as possible.
import Fencing
import API
import Logging
import NodeHost
import Pods
import System

/// Renews the Lease in a loop. Only one task may use it.
package struct NodeLease {
    package typealias Sleep = @Sendable (Nanoseconds) async throws -> Void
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

    package init(
        _ configuration: KubeletConfiguration, client: any ObjectClient, logger: Logger, fence: FenceAgent? = nil,
        sleep: @escaping Sleep
    ) {
        self.fence = fence
        self.configuration = configuration
        self.client = client
        self.sleep = sleep
        self.logger = logger
    }

    /// Renews the Lease until the task is cancelled. `nodeUID` returns an empty string until the node is registered.
    package mutating func run(nodeUID: @Sendable () -> String) async {
        var retryDelay = Self.initialRetryDelay
        while !Task.isCancelled {
            let owner = nodeUID()
            var delay = owner.isEmpty ? Self.initialRetryDelay : configuration.leaseRenewEvery
            if !owner.isEmpty {
                do throws(StatusError) {
                    try await renew(owner)
                    retryDelay = Self.initialRetryDelay
                } catch {
                    logger.info("failed to renew the node's lease", metadata: ["error": "\(error)"])
                    delay = min(retryDelay, delay)
                    retryDelay = 2 * delay
                }
            }
            do { try await sleep(delay) } catch { return }
        }
    }

    private mutating func renew(_ owner: String) async throws(StatusError) {
        do throws(StatusError) {
            lease = try await write(lease ?? emptyLease, owner)
        } catch  where error.code == 409 || error.isNotFound {
            // Reread the Lease and retry. It already existed, an earlier response was lost, or it was deleted with its
            // Node.
            lease = try await write(try await fetchLease() ?? emptyLease, owner)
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
        lease["spec", "leaseDurationSeconds"] = .int(configuration.leaseSeconds)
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
