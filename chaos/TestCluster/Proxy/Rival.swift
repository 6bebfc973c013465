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

    /// Takes a Lease if it has expired, as a second replica would. Returns whether it did.
    func take(_ name: WriteLog.Lease) async throws -> Bool {
        do throws(StatusError) {
            var lease = try await client.get(.leases, namespace: name.namespace, name: name.name)
            let now = Timestamp.nowSeconds()
            guard let renewed = lease["spec", "renewTime"]?.string.flatMap(Timestamp.parse),
                let seconds = lease["spec", "leaseDurationSeconds"]?.double, renewed + seconds < now
            else { return false }
            let time = JSON.string(Timestamp.microText(now))
            lease["spec"] = [
                "holderIdentity": "tern-test-rival", "leaseDurationSeconds": .int(Self.leaseSeconds),
                "acquireTime": time, "renewTime": time,
                "leaseTransitions": .int((lease["spec", "leaseTransitions"]?.int ?? 0) + 1)
            ]
            _ = try await client.update(.leases, namespace: name.namespace, name: name.name, lease)
            return true
        } catch {
            guard error.isNotFound || error.isConflict else { throw error }
            return false
        }
    }
}
