// The kubelet's part of dynamic resource allocation. It asks drivers to prepare a claim's devices before a pod's
// containers start, and to release them when the last pod that uses the claim here has ended. The scheduler has already
// allocated the devices.
import API
import Logging
import NodeHost
import PodStorage
import Pods
import Synchronization
import System

package final class PodClaims: Sendable {
    private static let retryDelay: Nanoseconds = .seconds(2)

    private struct State {
        /// The records by claim uid.
        var records: [String: ClaimRecord] = [:]
        /// Releases in progress in the background.
        var releases: [String: Task<Void, Never>] = [:]
        /// For claims that could not be released: the error that was logged, and the time of the next attempt.
        var failures: [String: (text: String, retryAt: Nanoseconds)] = [:]
    }

    private let directory: String
    private let client: any ObjectClient
    private let drivers: ClaimDrivers
    private let logger: Logger
    private let state = Mutex(State())
    /// Serializes the driver calls for each claim.
    private let locks = KeyedLock()

    init(rootDirectory: String, client: any ObjectClient, drivers: ClaimDrivers, logger: Logger) {
        directory = rootDirectory + "/claims"
        self.client = client
        self.drivers = drivers
        self.logger = logger
    }

    /// Loads the claim records that a previous kubelet process saved. If a record is unreadable, its claim is prepared
    /// again.
    package func restore() throws {
        for path in try ClaimRecord.recordPaths(in: directory) {
            do {
                let record = try ClaimRecord(contentsOf: path)
                state.withLock { $0.records[record.uid] = record }
            } catch {
                logger.error("failed to read the record of a claim", metadata: ["path": "\(path)", "error": "\(error)"])
            }
        }
    }

    // MARK: preparation

    /// Prepares the devices of all the pod's claims.
    func prepare(_ pod: JSON) async throws {
        var claims: [ClaimRecord] = []
        for name in try Self.claimNames(pod).map(\.claim) {
            if let known = findRecord(pod.namespace, name), known.pods.contains(pod.uid), known.isPrepared { continue }
            claims.append(try await fetchAndVerify(name, pod))
        }
        // Check that all drivers are registered before calling any. Otherwise removing a pod that never started would
        // need the drivers to undo a partial preparation.
        for driver in Set(claims.flatMap(\.drivers)) { try drivers.check(driver) }
        for claim in claims {
            // Wait outside the claim's lock, or claims that share a device would deadlock.
            await awaitReleases(before: claim)
            try await locks.withLock(claim.uid) { try await self.prepare(claim, for: pod.uid) }
        }
    }

    /// Resolves each entry of `spec.resourceClaims` to the name of its ResourceClaim.
    private static func claimNames(_ pod: JSON) throws(VolumeError) -> [(entry: String, claim: String)] {
        let claimStatuses = pod["status", "resourceClaimStatuses"]?.elements ?? []
        var names: [(entry: String, claim: String)] = []
        for entry in pod["spec", "resourceClaims"]?.elements ?? [] {
            let entryName = entry["name"]?.string ?? ""
            if let name = entry["resourceClaimName"]?.string {
                names.append((entryName, name))
            } else if let status = claimStatuses.first(where: { $0["name"] == entry["name"] }) {
                if let name = status["resourceClaimName"]?.string { names.append((entryName, name)) }
            } else {
                throw VolumeError("pod \"\(pod.namespace)/\(pod.name)\": ResourceClaim not created yet")
            }
        }
        return names
    }

    private func findRecord(_ namespace: String, _ name: String) -> ClaimRecord? {
        state.withLock { $0.records.values.first { $0.name == name && $0.namespace == namespace } }
    }

    /// Fetches a claim and verifies that the pod may use it.
    private func fetchAndVerify(_ name: String, _ pod: JSON) async throws -> ClaimRecord {
        let claim: JSON
        do throws(StatusError) {
            claim = try await client.get(.resourceClaims, namespace: pod.namespace, name: name)
        } catch { throw VolumeError("fetch ResourceClaim \(name): \(error.message)") }
        let isReferencedByName = (pod["spec", "resourceClaims"]?.elements ?? []).contains {
            $0["resourceClaimName"]?.string == name
        }
        if !isReferencedByName && claim.controllerReference?["uid"]?.string != pod.uid {
            throw VolumeError(
                "ResourceClaim \(pod.namespace)/\(name) was not created for Pod \(pod.namespace)/\(pod.name) "
                    + "(Pod is not owner)")
        }
        let consumers = claim["status", "reservedFor"]?.elements ?? []
        guard consumers.contains(where: { $0["uid"]?.string == pod.uid }) else {
            throw VolumeError("pod \(pod.name) (\(pod.uid)) is not allowed to use ResourceClaim \(name) (\(claim.uid))")
        }
        if let old = findRecord(pod.namespace, name), old.uid != claim.uid {
            throw VolumeError(
                "old ResourceClaim with same name \(name) and different UID \(old.uid) still exists (previous pod "
                    + "force-deleted?!)")
        }
        return ClaimRecord(claim)
    }

    /// Adds the pod with the UID `pod` to the claim, and calls the drivers that have not prepared it yet.
    private func prepare(_ claim: ClaimRecord, for pod: String) async throws {
        var record = state.withLock { $0.records[claim.uid] } ?? claim
        record.pods.insert(pod)
        try save(record)
        for driver in record.drivers where record.devices[driver] == nil {
            record.devices[driver] = try await drivers.prepare(record, driver)
            try save(record)
        }
    }

    /// Waits for running releases of other claims that share a device with `claim`, so that the device is released
    /// before it is prepared again.
    private func awaitReleases(before claim: ClaimRecord) async {
        let releases = state.withLock { state in
            state.releases.filter { uid, _ in
                uid != claim.uid && (state.records[uid].map(claim.overlaps) ?? false)
            }
        }
        for release in releases.values { await release.value }
    }

    private func save(_ record: ClaimRecord) throws(FileError) {
        try record.write(to: directory)
        state.withLock { $0.records[record.uid] = record }
    }

    /// Returns the CDI names of the claimed devices that the container uses.
    func devices(_ container: JSON, of pod: JSON) throws(VolumeError) -> [String] {
        let requested = container["resources", "claims"]?.elements ?? []
        if requested.isEmpty { return [] }
        let names = try Self.claimNames(pod)
        var devices: [String] = []
        for entry in requested {
            guard let claim = names.first(where: { $0.entry == entry["name"]?.string })?.claim else { continue }
            guard let record = findRecord(pod.namespace, claim) else {
                throw VolumeError("ResourceClaim \(claim) in namespace \(pod.namespace) is not prepared")
            }
            // A container may name one request of the claim. A device that lists no requests belongs to all of them.
            let request = entry["request"]?.string ?? ""
            for device in record.drivers.flatMap({ record.devices[$0] ?? [] })
            where request.isEmpty || device.requests.isEmpty || device.requests.contains(request) {
                devices += device.names.filter { !devices.contains($0) }
            }
        }
        return devices
    }

    /// The prepared claims that a container uses.
    func records(_ container: JSON, of pod: JSON) -> [ClaimRecord] {
        let requested = Set((container["resources", "claims"]?.elements ?? []).compactMap { $0["name"]?.string })
        if requested.isEmpty { return [] }
        do throws(VolumeError) {
            return try Self.claimNames(pod).filter { requested.contains($0.entry) }.compactMap {
                findRecord(pod.namespace, $0.claim)
            }
        } catch { return [] }
    }

    // MARK: release

    package var hasClaims: Bool { state.withLock { !$0.records.isEmpty } }

    /// Starts releasing, in the background, the claims of all pods whose UIDs are not in `pods`.
    package func releaseAll(except pods: Set<String>) {
        let now = Clock.steady()
        state.withLock { state in
            for (uid, record) in state.records where !record.pods.isSubset(of: pods) {
                guard state.releases[uid] == nil, (state.failures[uid]?.retryAt ?? now) <= now else { continue }
                state.releases[uid] = Task { await self.release(record, of: record.pods.subtracting(pods)) }
            }
        }
    }

    private func release(_ record: ClaimRecord, of pods: Set<String>) async {
        do { try await release(record.uid, of: pods) } catch { recordFailure(record, "\(error)") }
        state.withLock { $0.releases[record.uid] = nil }
    }

    /// Records a failed release. Only a new error is logged as a warning, because a driver may be down for days.
    private func recordFailure(_ record: ClaimRecord, _ problem: String) {
        let retryAt = Clock.steady() &+ Self.retryDelay
        let previous = state.withLock { $0.failures.updateValue((problem, retryAt), forKey: record.uid) }
        let isNew = previous?.text != problem
        logger.log(
            level: isNew ? .warning : .debug, "failed to release a claim; will retry",
            metadata: ["claim": "\(record.namespace)/\(record.name)", "error": "\(problem)"])
    }

    /// Removes the pod from all its claims, and unprepares those that no other pod uses.
    func release(pod: String) async throws {
        for uid in state.withLock({ $0.records.values.filter { $0.pods.contains(pod) }.map(\.uid) }) {
            try await release(uid, of: [pod])
        }
    }

    /// Removes `pods` from the claim with this UID, and unprepares the claim if no pod is left.
    private func release(_ uid: String, of pods: Set<String>) async throws {
        try await locks.withLock(uid) {
            guard var record = self.state.withLock({ $0.records[uid] }) else { return }
            let remainingPods = record.pods.subtracting(pods)
            if !remainingPods.isEmpty {
                record.pods = remainingPods
                return try self.save(record)
            }
            for driver in record.drivers { try await self.drivers.release(record, driver) }
            try record.remove(from: self.directory)
            self.state.withLock { ($0.records[uid], $0.failures[uid]) = (nil, nil) }
        }
    }
}
