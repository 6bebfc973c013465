// Another client of the cluster, which competes with the tested user by real writes.
import API

struct Rival: Sendable {
    static let annotation: String = "tern.local/rival"
    /// The rival never renews a Lease, so the tested user can win it back after this time.
    private static let leaseSeconds: Int64 = 5
    let client: any ObjectClient

    /// Gives the object of a call a new revision, and leaves its content as it was. Returns a line for the log.
    func change(_ call: APICall) async -> String {
        do {
            for value: JSON in ["true", .null] {
                _ = try await client.patch(
                    call.resource, namespace: call.namespace, name: call.name ?? "", subresource: nil, type: .merge,
                    ["metadata": ["annotations": [Self.annotation: value]]])
            }
            return "a rival changes \(call.object)"
        } catch { return "a rival cannot change \(call.object): \(error)" }
    }

    /// The object of a call; nil if it is absent.
    func find(_ call: APICall) async throws -> JSON? {
        do { return try await client.get(call.resource, namespace: call.namespace, name: call.name ?? "") } catch {
            guard error.isNotFound else { throw error }
            return .none
        }
    }

    /// Takes an expired Lease, as a second replica would, unless it has changed since `version`. Returns whether it did.
    func take(_ lock: ElectionLock, version: String) async throws -> Bool {
        do throws(StatusError) {
            let object = try await client.get(lock.resource, namespace: lock.namespace, name: lock.name)
            guard object.resourceVersion == version else { return false }
            let taken = ElectionLock.taken(
                object, by: "tern-test-rival", seconds: Self.leaseSeconds, now: Timestamp.nowSeconds())
            _ = try await client.update(lock.resource, namespace: lock.namespace, name: lock.name, taken)
            return true
        } catch {
            guard error.isNotFound || error.isConflict else { throw error }
            return false
        }
    }

    /// The revision of the cluster now.
    func revision() async throws -> String {
        try await insist("the revision cannot be read") {
            try await client.list(.namespaces, namespace: nil, ListOptions(limit: 1)).resourceVersion
        }
    }
}
