// The Lease object that shows which master leads a control loop. It has no other effect: Raft elects the leader, and
// the loop's client rejects writes once its Raft term is over. A new leader takes the Lease over without waiting
// for it to expire.

/// Keeps a Lease in `kube-system` up to date between `run` and cancellation.
package struct LeaderLease: Sendable {
    /// The Lease is read this often, and written only if it has another holder or a third of its duration is over.
    package static let renewSeconds = 5
    package static let durationSeconds: Int64 = 180
    private let name: String
    private let holder: String
    private let now: @Sendable () -> Int64

    /// `name` is the loop (`kube-scheduler`), `holder` the master; `now` gives milliseconds since 1970.
    package init(name: String, holder: String, now: @escaping @Sendable () -> Int64) {
        self.name = name
        self.holder = holder
        self.now = now
    }

    /// Returns the Lease as it is after a renewal by `holder`. If `lease` is nil, a new one is built.
    package static func renewed(_ lease: JSON?, name: String, holder: String, now: Int64) -> JSON {
        // `now` is in milliseconds since 1970; the result is an RFC 3339 time with six fractional digits.
        let time = JSON.string(Timestamp.microseconds(now))
        var lease =
            lease ?? [
                "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
                "metadata": ["name": .string(name), "namespace": "kube-system"]
            ]
        if lease["spec", "holderIdentity"]?.string != holder {
            // The first holder of a new Lease has 0 transitions.
            lease["spec", "leaseTransitions"] = .int((lease["spec", "leaseTransitions"]?.int ?? -1) + 1)
            lease["spec", "acquireTime"] = time
            lease["spec", "holderIdentity"] = .string(holder)
        }
        lease["spec", "leaseDurationSeconds"] = .int(durationSeconds)
        lease["spec", "renewTime"] = time
        return lease
    }

    /// Renews the Lease until the task is cancelled. A failed renewal is retried at the next interval.
    package func run(_ client: any ObjectClient) async {
        while !Task.isCancelled {
            await renew(client)
            do { try await Task.sleep(for: .seconds(Self.renewSeconds)) } catch { return }
        }
    }

    private func renew(_ client: any ObjectClient) async {
        do throws(StatusError) {
            let old: JSON?
            do throws(StatusError) {
                old = try await client.get(.leases, namespace: "kube-system", name: name)
            } catch {
                guard error.isNotFound else { throw error }
                old = nil
            }
            if let old, old["spec", "holderIdentity"]?.string == holder,
                let renewed = old["spec", "renewTime"]?.string.flatMap(Timestamp.parse),
                abs(Double(now()) / 1000 - renewed) < Double(Self.durationSeconds / 3)
            {
                return
            }
            let new = Self.renewed(old, name: name, holder: holder, now: now())
            if old == nil {
                _ = try await client.create(.leases, namespace: "kube-system", new)
            } else {
                _ = try await client.update(.leases, namespace: "kube-system", name: name, new)
            }
        } catch {
            return  // the lease only shows who leads
        }
    }
}
