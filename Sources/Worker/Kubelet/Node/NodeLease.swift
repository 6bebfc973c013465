// Renews the node's Lease, its heartbeat to the masters. A failed renewal is retried soon, so that a leader change uses
// up as little of the Lease's duration as possible.
import API
import Logging
import NodeHost
import Pods
import System

/// Used by one task.
package struct NodeLease {
    package typealias Sleep = @Sendable (Nanoseconds) async throws -> Void
    private static let namespace = "kube-node-lease"
    private static let retryFirst: Nanoseconds = .second / 5
    let configuration: KubeletConfiguration
    /// Its requests end before the next renewal is due.
    let client: any ObjectClient
    /// Throws when the task is cancelled.
    let sleep: Sleep
    let logger: Logger
    /// The lease as last written; nil: it must be read or created.
    private var lease: JSON?

    package init(
        _ configuration: KubeletConfiguration, client: any ObjectClient, logger: Logger, sleep: @escaping Sleep
    ) {
        self.configuration = configuration
        self.client = client
        self.sleep = sleep
        self.logger = logger
    }

    /// Renews the lease until the task is cancelled. `nodeUID`: empty while the node is not registered.
    package mutating func keep(nodeUID: @Sendable () -> String) async {
        var retry = Self.retryFirst
        while !Task.isCancelled {
            let owner = nodeUID()
            var pause = owner.isEmpty ? Self.retryFirst : configuration.leaseRenewEvery
            if !owner.isEmpty {
                do throws(StatusError) {
                    try await renew(owner)
                    retry = Self.retryFirst
                } catch {
                    logger.info("the node's lease is not renewed", metadata: ["error": "\(error)"])
                    pause = min(retry, pause)
                    retry *= 2
                }
            }
            do { try await sleep(pause) } catch { return }
        }
    }

    private mutating func renew(_ owner: String) async throws(StatusError) {
        do throws(StatusError) { lease = try await write(lease ?? fresh(owner)) } catch  where error.code == 409 {
            // The lease existed already, or an earlier attempt created it and its answer was lost.
            let name = configuration.nodeName
            lease = try await write(try await client.get(.leases, namespace: Self.namespace, name: name))
        }
    }

    private func write(_ known: JSON) async throws(StatusError) -> JSON {
        let name = configuration.nodeName
        var lease = known
        lease["spec", "holderIdentity"] = .string(name)
        lease["spec", "leaseDurationSeconds"] = .int(configuration.leaseSeconds)
        lease["spec", "renewTime"] = .string(TimeText.microText(Clock.now()))
        return lease.resourceVersion.isEmpty
            ? try await client.create(.leases, namespace: Self.namespace, lease)
            : try await client.update(.leases, namespace: Self.namespace, name: name, lease)
    }

    private func fresh(_ nodeUID: String) -> JSON {
        let name = configuration.nodeName
        let owner: JSON = [
            "apiVersion": "v1", "kind": "Node", "name": .string(name), "uid": .string(nodeUID)
        ]
        return [
            "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
            "metadata": ["name": .string(name), "namespace": .string(Self.namespace), "ownerReferences": [owner]],
            "spec": [:]
        ]
    }
}
