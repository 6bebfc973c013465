// Carries out the controllers' changes while this master leads. Every write carries the Raft term as a fence, so the
// store rejects it once that term has ended.

import API

/// The result of carrying out a list of changes, or of reconciling one key. `ReconcileResult()` means that there is
/// nothing more to do.
package struct ReconcileResult: Sendable {
    /// The successful writes, which the caches must show before the same key is planned again.
    package var written: [ExpectedWrite] = []
    package var failures: [Failure] = []
    /// Names of pods that were created.
    package var created: [String] = []
    /// The delay in milliseconds after which the key should be reconciled again; nil if that is not needed.
    package var requeueAfter: Int64?

    /// The result after a failed read from the API server.
    static let retryInOneSecond = ReconcileResult(requeueAfter: 1000)

    package struct Failure: Sendable {
        package var change: Change
        package var error: StatusError

        /// The write timed out (504 Gateway Timeout), so its outcome is unknown.
        var isOutcomeUnknown: Bool { error.code == 504 }
    }

    mutating func merge(_ other: ReconcileResult) {
        written += other.written
        failures += other.failures
        created += other.created
        if let other = other.requeueAfter { requeueAfter = min(requeueAfter ?? other, other) }
    }
}

/// The controllers' access to the API for one term of leadership.
package struct ActingLeader: Sendable {
    package let client: any ObjectClient
    let recorder: EventRecorder
    /// The controller that events name as their source.
    let component: String
    /// The wall clock, in milliseconds since 1970.
    let now: @Sendable () -> Int64
    /// Records a metric.
    let measure: @Sendable (MetricObservation) -> Void

    package init(
        client: any ObjectClient, recorder: EventRecorder, component: String, now: @escaping @Sendable () -> Int64,
        measure: @escaping @Sendable (MetricObservation) -> Void = { _ in }
    ) {
        self.client = client as? GatedClient ?? GatedClient(base: client)
        self.recorder = recorder
        self.component = component
        self.now = now
        self.measure = measure
    }

    /// False once the calling attempt has read a cache that has not caught up. Its writes are refused by themselves,
    /// so only an effect outside the store needs to ask.
    var mayAct: Bool {
        do throws(StatusError) { try StaleReads.requireNone() } catch { return false }
        return true
    }

    /// A copy whose events name this controller as their source.
    func forComponent(_ component: String) -> ActingLeader {
        ActingLeader(client: client, recorder: recorder, component: component, now: now, measure: measure)
    }

    /// Carries out changes in order. A failed change ends the list; to delete or patch an object that is already gone
    /// is no failure.
    package func perform(_ changes: [Change]) async -> ReconcileResult {
        var total = ReconcileResult()
        var versions: [String: JSON] = [:]
        for change in changes {
            let result = await perform(change, &versions)
            total.merge(result)
            if !result.failures.isEmpty { break }
        }
        return total
    }

    /// The maximum number of independent lists of changes that run concurrently.
    private static let concurrentListsMax = 16
    /// The size at which the batches of `slowStart` stop doubling.
    private static let batchSizeMax = 64

    /// Carries out lists of changes concurrently and independently ("apart"). A failure in one list does not stop the
    /// others.
    package func perform(apart groups: [[Change]]) async -> ReconcileResult {
        var total = ReconcileResult()
        for result in await performEach(groups) { total.merge(result) }
        return total
    }

    /// Like `perform(apart:)`, but returns a separate result for each list, in the order given.
    func performEach(_ groups: [[Change]]) async -> [ReconcileResult] {
        var results = [ReconcileResult](repeating: ReconcileResult(), count: groups.count)
        await withTaskGroup(of: (Int, ReconcileResult).self) { tasks in
            for (i, group) in groups.enumerated() {
                if i >= Self.concurrentListsMax, let (index, result) = await tasks.next() { results[index] = result }
                tasks.addTask { (i, await self.perform(group)) }
            }
            for await (index, result) in tasks { results[index] = result }
        }
        return results
    }

    /// Carries out one change. `versions` is explained at `write`.
    private func perform(_ change: Change, _ versions: inout [String: JSON]) async -> ReconcileResult {
        // Events and measurements do not pass the client at once.
        do throws(StatusError) { try StaleReads.requireNone() } catch {
            return ReconcileResult(failures: [.init(change: change, error: error)])
        }
        switch change {
        case .event(let event):
            recorder.record(
                event.about, warning: event.isWarning, reason: event.reason, message: event.message,
                component: component,
                through: client)
            return ReconcileResult()
        case .requeue(let milliseconds): return ReconcileResult(requeueAfter: milliseconds)
        case .inParallel(let changes): return await slowStart(changes)
        case .apart(let lists): return await perform(apart: lists)
        case .require(let requirement): return await confirm(requirement)
        case .measure(let observation):
            measure(observation)
            return ReconcileResult()
        default: break
        }
        do throws(StatusError) {
            let (written, name) = try await write(change, &versions)
            if case .create(.pods, _) = change { return ReconcileResult(written: written, created: [name]) }
            return ReconcileResult(written: written)
        } catch {
            if error.isNotFound && change.ignoresNotFound { return ReconcileResult() }
            // A terminating namespace accepts no new objects, so a retry would be useless.
            if case .create = change, error.isNamespaceTerminating { return ReconcileResult() }
            return ReconcileResult(failures: [.init(change: change, error: error)])
        }
    }

    /// Waits until every earlier write of this leader has its final outcome and the caches show it. It does so by
    /// renewing the controllers' Lease: the log is ordered, so that write succeeds only after all earlier ones. A read
    /// would not do, because it does not wait for uncommitted entries.
    func waitForPendingWrites(_ gates: CacheGates) async {
        while true {
            let renewal: JSON = ["spec": ["renewTime": .string(Timestamp.microseconds(now()))]]
            let lease = Target(namespace: "kube-system", name: "kube-controller-manager", uid: "")
            let failure = await perform([.patch(.leases, lease, .merge, renewal)]).failures.first
            guard let failure else { return await gates.catchUp() }
            // Any other error ends the wait: above all, the term is over, and the next leader waits by itself.
            guard failure.isOutcomeUnknown else { return }
        }
    }

    /// Reads the object from the API server. An unmet requirement is reported as a conflict.
    private func confirm(_ requirement: Requirement) async -> ReconcileResult {
        let (resource, target) = requirement.subject
        func failure(_ error: StatusError) -> ReconcileResult {
            ReconcileResult(failures: [.init(change: .require(requirement), error: error)])
        }
        do throws(StatusError) {
            let object = try await client.get(resource, namespace: target.scope, name: target.name)
            if case .alive = requirement, object.uid == target.uid, !object.isBeingDeleted { return ReconcileResult() }
            // With an empty UID, `missing` requires that no object at all has the name.
            if case .missing = requirement, !target.uid.isEmpty, object.uid != target.uid { return ReconcileResult() }
            if case .hasFinalizer(_, _, let finalizer) = requirement, object.uid == target.uid,
                object.finalizers.contains(finalizer)
            {
                return ReconcileResult()
            }
            return failure(Status.conflict(resource, target.name))
        } catch {
            if case .missing = requirement, error.isNotFound { return ReconcileResult() }
            return failure(error)
        }
    }

    /// Sends one write to the API server. `versions` holds the resourceVersions that earlier writes of the same list
    /// returned, so that several writes to one object do not conflict with each other.
    /// Returns what the caches must show afterwards, and the object's name, which the server may have generated.
    private func write(
        _ change: Change, _ versions: inout [String: JSON]
    ) async throws(StatusError) -> (
        [ExpectedWrite], name: String
    ) {
        switch change {
        case .create(let resource, let object):
            let stored = try await client.create(resource, namespace: object.scope, object)
            return ([.revision(resource, UInt64(stored.resourceVersion) ?? 0)], stored.name)
        case .update(let resource, var object, let subresource):
            let key = "\(resource) \(object.key)"
            if let version = versions[key] { object["metadata", "resourceVersion"] = version }
            let stored = try await client.update(
                resource, namespace: object.scope, name: object.name, subresource: subresource, object)
            versions[key] = stored["metadata", "resourceVersion"]
            return ([.revision(resource, UInt64(stored.resourceVersion) ?? 0)], stored.name)
        case .patch(let resource, let target, let subresource, let type, let patch):
            let stored = try await client.patch(
                resource, namespace: target.scope, name: target.name, subresource: subresource, type: type, patch)
            versions["\(resource) \(target.key)"] = stored["metadata", "resourceVersion"]
            return ([.revision(resource, UInt64(stored.resourceVersion) ?? 0)], stored.name)
        case .delete(let resource, let target, var options):
            if options.resourceVersion != nil, let version = versions["\(resource) \(target.key)"]?.string {
                options.resourceVersion = version
            }
            try await client.delete(resource, namespace: target.scope, name: target.name, options)
            return ([.gone(resource, target)], target.name)
        case .event, .requeue, .inParallel, .apart, .require, .measure: return ([], "")
        }
    }

    /// Runs the changes in batches of 1, 2, 4 and so on, like Kubernetes' slow start. It stops after the first batch
    /// with a failure, so that an exhausted quota does not reject every change in turn.
    private func slowStart(_ changes: [Change]) async -> ReconcileResult {
        var total = ReconcileResult()
        var remaining = changes[...]
        var batchSize = 1
        while !remaining.isEmpty && total.failures.isEmpty {
            let batch = remaining.prefix(batchSize)
            remaining = remaining.dropFirst(batchSize)
            let batchResult = await withTaskGroup(of: ReconcileResult.self) { group in
                for change in batch {
                    group.addTask { await self.perform([change]) }
                }
                var batchResult = ReconcileResult()
                for await result in group { batchResult.merge(result) }
                return batchResult
            }
            total.merge(batchResult)
            batchSize = min(batchSize * 2, Self.batchSizeMax)
        }
        return total
    }
}

extension Change {
    /// Whether the change needs no retry when its object is gone.
    var ignoresNotFound: Bool {
        switch self {
        case .delete, .patch: true
        default: false
        }
    }
}

extension Target {
    /// The namespace to pass to the API client; nil for a cluster-scoped object.
    var scope: String? { namespace.isEmpty ? nil : namespace }
}

extension StatusError {
    /// Whether the request was rejected because the namespace is being deleted.
    var isNamespaceTerminating: Bool {
        (status["details", "causes"]?.elements ?? []).contains { $0["reason"]?.string == "NamespaceTerminating" }
    }
}

extension JSON {
    /// The namespace to pass to the API client; nil for a cluster-scoped object.
    var scope: String? { namespace.isEmpty ? nil : namespace }
}
