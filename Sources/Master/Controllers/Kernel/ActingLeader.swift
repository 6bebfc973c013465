// Carries out the controllers' changes while this master leads. Every write carries the Raft term as a fence, so the
// store rejects it once that term has ended.

import API

/// The result of carrying out a list of changes.
package struct Performed: Sendable {
    /// The successful writes, which the caches must show before the same key is planned again.
    package var written: [Awaited] = []
    package var failures: [Failure] = []
    /// Names of pods that were created.
    package var created: [String] = []
    /// The delay in milliseconds after which the key should be reconciled again; nil if that is not needed.
    package var again: Int64?

    package struct Failure: Sendable {
        package var change: Change
        package var error: StatusError

        /// The write timed out, so its outcome is unknown.
        var isInDoubt: Bool { error.code == 504 }
    }

    mutating func merge(_ other: Performed) {
        written += other.written
        failures += other.failures
        created += other.created
        if let other = other.again { again = min(again ?? other, other) }
    }
}

/// The controllers' access to the API for one term of leadership.
package struct ActingLeader: Sendable {
    package let client: any ObjectClient
    let recorder: EventRecorder
    let component: String
    let now: @Sendable () -> Int64
    let measure: @Sendable (Measure) -> Void

    package init(
        client: any ObjectClient, recorder: EventRecorder, component: String, now: @escaping @Sendable () -> Int64,
        measure: @escaping @Sendable (Measure) -> Void = { _ in }
    ) {
        self.client = client
        self.recorder = recorder
        self.component = component
        self.now = now
        self.measure = measure
    }

    func named(_ component: String) -> ActingLeader {
        ActingLeader(client: client, recorder: recorder, component: component, now: now, measure: measure)
    }

    /// Carries out changes in order. A failed change ends the list; to delete or patch an object that is already gone
    /// is no failure.
    package func perform(_ changes: [Change]) async -> Performed {
        var all = Performed()
        var versions: [String: JSON] = [:]
        for change in changes {
            let one = await perform(change, &versions)
            all.merge(one)
            if !one.failures.isEmpty { break }
        }
        return all
    }

    /// The maximum number of independent lists of changes that run concurrently.
    private static let apartMax = 16

    /// Carries out independent lists of changes concurrently. A failure in one list does not stop the others.
    package func perform(apart groups: [[Change]]) async -> Performed {
        var all = Performed()
        for one in await performEach(groups) { all.merge(one) }
        return all
    }

    /// Like `perform(apart:)`, but returns a separate result for each list, in the order given.
    func performEach(_ groups: [[Change]]) async -> [Performed] {
        var answers = [Performed](repeating: Performed(), count: groups.count)
        await withTaskGroup(of: (Int, Performed).self) { tasks in
            for (i, group) in groups.enumerated() {
                if i >= Self.apartMax, let (done, answer) = await tasks.next() { answers[done] = answer }
                tasks.addTask { (i, await self.perform(group)) }
            }
            for await (done, answer) in tasks { answers[done] = answer }
        }
        return answers
    }

    private func perform(_ change: Change, _ versions: inout [String: JSON]) async -> Performed {
        switch change {
        case .event(let event):
            recorder.record(
                event.about, warning: event.isWarning, reason: event.reason, message: event.message,
                component: component,
                through: client)
            return Performed()
        case .again(let milliseconds): return Performed(again: milliseconds)
        case .many(let list): return await slowStart(list)
        case .require(let requirement): return await confirm(requirement)
        case .measure(let one):
            measure(one)
            return Performed()
        default: break
        }
        do throws(StatusError) {
            let (written, name) = try await write(change, &versions)
            if case .create(.pods, _) = change { return Performed(written: written, created: [name]) }
            return Performed(written: written)
        } catch {
            if error.isNotFound && change.isMootWithoutObject { return Performed() }
            if case .create = change, error.isNamespaceEnding { return Performed() }
            return Performed(failures: [.init(change: change, error: error)])
        }
    }

    /// Waits until every earlier write of this leader has its final outcome and the caches show it. It does so by
    /// renewing the controllers' Lease: the log is ordered, so that write succeeds only after all earlier ones. A read
    /// would not do, because it does not wait for uncommitted entries.
    func settleWrites(_ copies: [any LocalCopy]) async {
        while true {
            let renewal: JSON = ["spec": ["renewTime": .string(Timestamp.microseconds(now()))]]
            let lease = Target(namespace: "kube-system", name: "kube-controller-manager", uid: "")
            let failure = await perform([.patch(.leases, lease, .merge, renewal)]).failures.first
            guard let failure else { return await client.bringUpToDate(copies) }
            // Any other error ends the wait: above all, the term is over, and the next leader waits by itself.
            guard failure.isInDoubt else { return }
        }
    }

    private func confirm(_ requirement: Requirement) async -> Performed {
        let (resource, target) = requirement.subject
        func fails(_ error: StatusError) -> Performed {
            Performed(failures: [.init(change: .require(requirement), error: error)])
        }
        do throws(StatusError) {
            let found = try await client.get(resource, namespace: target.scope, name: target.name)
            if case .alive = requirement, found.uid == target.uid, !found.isBeingDeleted { return Performed() }
            if case .missing = requirement, !target.uid.isEmpty, found.uid != target.uid { return Performed() }
            if case .holding(_, _, let finalizer) = requirement, found.uid == target.uid,
                found.finalizers.contains(finalizer)
            {
                return Performed()
            }
            return fails(Status.conflict(resource, target.name))
        } catch {
            if case .missing = requirement, error.isNotFound { return Performed() }
            return fails(error)
        }
    }

    /// Sends one write to the API server. `versions` holds the resourceVersions that earlier writes of the same list
    /// returned, so that several writes to one object do not conflict with each other.
    private func write(
        _ change: Change, _ versions: inout [String: JSON]
    ) async throws(StatusError) -> (
        [Awaited], name: String
    ) {
        switch change {
        case .create(let resource, let object):
            let made = try await client.create(resource, namespace: object.scope, object)
            return ([.revision(resource, UInt64(made.resourceVersion) ?? 0)], made.name)
        case .update(let resource, var object, let subresource):
            let key = "\(resource) \(object.key)"
            if let version = versions[key] { object["metadata", "resourceVersion"] = version }
            let made = try await client.update(
                resource, namespace: object.scope, name: object.name, subresource: subresource, object)
            versions[key] = made["metadata", "resourceVersion"]
            return ([.revision(resource, UInt64(made.resourceVersion) ?? 0)], made.name)
        case .patch(let resource, let target, let subresource, let type, let patch):
            let made = try await client.patch(
                resource, namespace: target.scope, name: target.name, subresource: subresource, type: type, patch)
            versions["\(resource) \(target.key)"] = made["metadata", "resourceVersion"]
            return ([.revision(resource, UInt64(made.resourceVersion) ?? 0)], made.name)
        case .delete(let resource, let target, var options):
            if options.resourceVersion != nil, let version = versions["\(resource) \(target.key)"]?.string {
                options.resourceVersion = version
            }
            try await client.delete(resource, namespace: target.scope, name: target.name, options)
            return ([.gone(resource, target)], target.name)
        case .event, .again, .many, .require, .measure: return ([], "")
        }
    }

    /// Runs the changes in batches of 1, 2, 4 and so on, like Kubernetes' slow start. It stops after the first batch
    /// with a failure, so that an exhausted quota does not reject every change in turn.
    private func slowStart(_ list: [Change]) async -> Performed {
        var all = Performed()
        var rest = list[...]
        var size = 1
        while !rest.isEmpty && all.failures.isEmpty {
            let batch = rest.prefix(size)
            rest = rest.dropFirst(size)
            let done = await withTaskGroup(of: Performed.self) { group in
                for change in batch {
                    group.addTask { await self.perform([change]) }
                }
                var done = Performed()
                for await one in group { done.merge(one) }
                return done
            }
            all.merge(done)
            size = min(size * 2, 64)
        }
        return all
    }
}

extension Change {
    /// Whether the change needs no retry when its object is gone.
    var isMootWithoutObject: Bool {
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
    var isNamespaceEnding: Bool {
        (status["details", "causes"]?.elements ?? []).contains { $0["reason"]?.string == "NamespaceTerminating" }
    }
}

extension JSON {
    /// The namespace to pass to the API client; nil for a cluster-scoped object.
    var scope: String? { namespace.isEmpty ? nil : namespace }
}
