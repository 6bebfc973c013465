// A Lease that clients hold in turn, by the rules that controllers with leader election follow: a candidate takes it
// over only after it has seen no renewal for the lease's whole duration, by its own clock.
import Drill
import API
import APIClient
import ChaosCore
import Synchronization

final class Leases: Workload {
    static let name = "leases"
    private static let candidates = ["a", "b", "c"]
    private static let lease = "chaos"
    private static let durationSeconds = 2
    /// A holder renews so often, and gives the lease back after so many renewals.
    private static let (renewMilliseconds, renewalsMax) = (300, 10)
    private let site: WorkSite
    private let clients: [RESTClient]
    private let checker = Mutex(LeaseChecker())
    /// Until when each candidate relies on the lease.
    private let reliances: Mutex<[String: Moment]> = Mutex([:])
    private var namespace: String { WorkSite.namespace }

    init(_ site: WorkSite) throws {
        self.site = site
        clients = try Self.candidates.map { _ in try site.cluster.client() }
    }

    func prepare() async throws {
        try await clients[0].deleteIfThere(.leases, namespace: namespace, name: Self.lease)
        _ = try await clients[0].create(
            .leases, namespace: namespace,
            [
                "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": ["name": .string(Self.lease)],
                "spec": ["leaseDurationSeconds": .int(Int64(Self.durationSeconds))]
            ])
    }

    func run() async {
        await withTaskGroup(of: Void.self) { tasks in
            for (client, name) in zip(clients, Self.candidates) { tasks.addTask { await self.compete(client, name) } }
        }
    }

    private func compete(_ client: RESTClient, _ name: String) async {
        /// The last record that was seen, and when it was first seen.
        var seen = (version: "", since: 0)
        var renewals = 0
        while !Task.isCancelled {
            let began = site.journal.now
            do throws(StatusError) {
                let object = try await client.get(.leases, namespace: namespace, name: Self.lease)
                if object.resourceVersion != seen.version { seen = (object.resourceVersion, site.journal.now) }
                let holder = object["spec", "holderIdentity"]?.string ?? ""
                let isOver = site.journal.now - seen.since > Self.durationSeconds * 1000
                if holder == name || holder.isEmpty || isOver {
                    renewals = holder == name ? renewals + 1 : 0
                    try await claim(client, name, object, releases: renewals >= Self.renewalsMax)
                }
            } catch {
                if !error.isConflict { site.journal.note(error, since: began) }
            }
            guard await pause(Self.renewMilliseconds) else { return }
        }
    }

    private func claim(
        _ client: RESTClient, _ name: String, _ object: JSON, releases: Bool
    ) async throws(StatusError) {
        var object = object
        object["spec", "holderIdentity"] = .string(releases ? "" : name)
        object["spec", "renewTime"] = .string(Timestamp.microText(Timestamp.nowSeconds()))
        let began = site.journal.now
        // A holder that gives the lease back no longer relies on it, whatever becomes of the request.
        // One whose time has run out has nothing to give up, and may have been replaced since its read.
        if releases, began < reliances.withLock({ $0[name] ?? 0 }) {
            checker.withLock { $0.claim(name, from: began - 1, until: began) }
        }
        if releases { reliances.withLock { $0[name] = nil } }
        _ = try await client.update(.leases, namespace: namespace, name: Self.lease, object)
        site.journal.note(.acknowledged, since: began)
        let now = site.journal.now
        if !releases {
            reliances.withLock { $0[name] = began + Self.durationSeconds * 1000 }
            checker.withLock { $0.claim(name, from: now, until: began + Self.durationSeconds * 1000) }
        }
    }

    func check() async throws -> [Check] {
        let now = site.journal.now
        return checker.withLock { checker in
            checker.end(at: now)
            return [
                Check(
                    name: "leases", summary: "\(checker.renewals) renewals, \(checker.changes) changes of the holder",
                    findings: checker.findings)
            ]
        }
    }
}
