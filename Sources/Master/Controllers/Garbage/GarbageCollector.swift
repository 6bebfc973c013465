// The garbage collector. Every master feeds the metadata of all objects into an `OwnerGraph`; the leading master
// evaluates each changed object and acts on the result. The graph may be stale, so before a deletion the collector
// reads the object and its missing owners from the API server, and deletes only the version that it read.

import API

/// Deletes objects whose owners are gone, and completes foreground and orphan deletions.
package final class GarbageCollector: Sendable {
    /// One informer for each served resource. They supply the metadata for `graph`.
    private let sources: OwnershipSources
    private let graph: Locked<OwnerGraph>
    private let handlers: Locked<Handlers>

    /// The closures are wrapped in a struct to avoid a slowdown. If a closure is itself the value of a lock, Swift adds
    /// a wrapper around it at every access, so that each call is slower than the previous one.
    private struct Handlers {
        var enqueue: @Sendable (String) -> Void = { _ in }
        var onDelete: @Sendable (GroupVersionResource, _ namespace: String) -> Void = { _, _ in }
    }

    package init(_ client: any ObjectClient, _ served: ServedResources) {
        let (graph, handlers) = (Locked(OwnerGraph()), Locked(Handlers()))
        (self.graph, self.handlers) = (graph, handlers)
        sources = OwnershipSources(client, served) { report, resource in
            let current = handlers.withLock { $0 }
            switch report {
            case .change(.deleted(let key, _)), .unserved(let key, _):
                if let slash = key.firstIndex(of: "/") { current.onDelete(resource, String(key[..<slash])) }
            case .change: break
            }
            for uid in Self.apply(report, graph) { current.enqueue(uid) }
        }
    }

    /// Starts the informers. `enqueue` receives the UID of each object that must be reconciled.
    func start(enqueue: @escaping @Sendable (String) -> Void) {
        handlers.withLock { $0.enqueue = enqueue }
        // When a new kind is served, recheck the objects that have an owner of that kind. Until now, such an owner was
        // assumed to exist.
        sources.start { [graph] served in
            for uid in graph.withLock({ $0.dependents(ofKind: served.kind) }) { enqueue(uid) }
        }
    }

    /// Calls the handler for each object that is deleted from a namespace.
    func onDelete(_ handler: @escaping @Sendable (GroupVersionResource, _ namespace: String) -> Void) {
        handlers.withLock { $0.onDelete = handler }
    }

    func stop() { sources.stop() }

    func waitForSync() async { await sources.waitForSync() }

    /// The objects of these resources are not collected, and foreground and orphan deletions wait for them.
    var awaitedResources: [GroupVersionResource] { sources.late }

    /// The UIDs to enqueue when leadership begins: all objects that may need an action.
    var keys: [String] { graph.withLock { $0.unsettled } }

    /// The UIDs of the owners of a kind to which any object refers.
    func owners(ofKind kind: GroupVersionKind) -> Set<String> { graph.withLock { $0.owners(ofKind: kind) } }

    /// Reports objects that the API server no longer has. Call it before their kind stops being served, because the
    /// kind's informer may stop before it sees the deletions.
    func recordDeletion(of owners: Set<String>) {
        let enqueue = handlers.withLock { $0 }.enqueue
        for uid in graph.withLock({ $0.recordDeletion(of: owners) }) { enqueue(uid) }
    }

    /// Applies a report to the graph, and returns the UIDs of the objects to recheck.
    private static func apply(_ report: OwnershipSources.Report, _ graph: Locked<OwnerGraph>) -> [String] {
        graph.withLock { graph in
            switch report {
            case .change(.added(_, let object)): graph.set(object)
            case .change(.updated(_, let old, let new)):
                (old.uid == new.uid ? [] : graph.remove(old.uid)) + graph.set(new)
            case .change(.deleted(_, let object)): graph.remove(object.uid)
            case .unserved(_, let object): graph.forget(object.uid)
            }
        }
    }

    func reconcile(_ uid: String, _ leader: ActingLeader) async -> ReconcileResult {
        guard let object = graph.withLock({ $0.object(uid) }) else { return ReconcileResult() }
        if object.isBeingDeleted {
            if object.hasOrphanFinalizer { return await orphan(object, leader) }
            if object.hasForegroundFinalizer { return await finishForeground(object, leader) }
            return ReconcileResult()
        }
        // Most objects have a live owner. The cached graph is enough for them, because nothing is deleted.
        if graph.withLock({ $0.verdict(object) }) == .keep { return ReconcileResult() }
        do throws(StatusError) {
            let json = try await leader.client.get(
                object.resource, namespace: object.target.scope, name: object.target.name)
            guard json.uid == uid else { return ReconcileResult() }
            return await evaluate(OwnedObject(object.resource, json), leader)
        } catch {
            return error.isNotFound ? ReconcileResult() : ReconcileResult.retryInOneSecond
        }
    }

    /// Evaluates an object as freshly read from the API server.
    /// Owners that the graph lacks are looked up in the API server, and the graph then decides again.
    private func evaluate(_ object: OwnedObject, _ leader: ActingLeader) async -> ReconcileResult {
        var lookups: OwnerLookups = [:]
        while true {
            switch graph.withLock({ $0.verdict(object, lookups) }) {
            case .keep: return ReconcileResult()
            case .lookUp(let owners):
                for owner in owners {
                    guard let exists = await exists(owner, for: object, leader) else {
                        return ReconcileResult.retryInOneSecond
                    }
                    lookups[owner.uid] = exists
                }
            case .dropReferences(let owners): return await removeOwnerReferences([object], from: owners, leader)
            case .delete(let policy):
                let options = DeleteOptions(
                    propagationPolicy: policy, uid: object.target.uid, resourceVersion: object.resourceVersion)
                return await leader.perform(
                    invalidNamespaceEvents(about: object) + [.delete(object.resource, object.target, options)])
            }
        }
    }

    /// Whether an owner exists; nil if the API server does not respond. An owner of an unserved kind counts as
    /// existing unless its deletion is on record, so that nothing is deleted wrongly.
    private func exists(_ owner: OwnedObject.Reference, for object: OwnedObject, _ leader: ActingLeader) async -> Bool?
    {
        let kind = GroupVersionKind(apiVersion: owner.apiVersion, kind: owner.kind)
        guard let served = sources.resource(of: kind) else {
            return !graph.withLock { $0.isDeleted(owner: owner.uid) }
        }
        // A cluster-scoped object cannot have a namespaced owner. As in Kubernetes, such an object is never collected.
        if served.isNamespaced && object.target.namespace.isEmpty { return true }
        do throws(StatusError) {
            let storedOwner = try await leader.client.get(
                served.resource, namespace: served.isNamespaced ? object.target.namespace : nil, name: owner.name)
            return storedOwner.uid == owner.uid
        } catch {
            return error.isNotFound ? false : nil
        }
    }

    /// Returns a warning event if an owner is in another namespace. Without the event, the user could not see why that
    /// owner counts as missing.
    private func invalidNamespaceEvents(about object: OwnedObject) -> [Change] {
        let foreignOwners = graph.withLock { $0.ownersInOtherNamespaces(among: object.owners, of: object) }
        guard let owner = foreignOwners.first else { return [] }
        let kind = sources.kind(of: object.resource)
        let about = ObjectReference(
            apiVersion: kind?.apiVersion ?? "", kind: kind?.kind ?? "", namespace: object.target.namespace,
            name: object.target.name, uid: object.target.uid, resourceVersion: object.resourceVersion)
        let text =
            "ownerRef [\(owner.apiVersion)/\(owner.kind), namespace: \(object.target.namespace), name: \(owner.name), "
            + "uid: \(owner.uid)] does not exist in namespace \(Go.quote(object.target.namespace))"
        return [.event(NewEvent(about, warning: true, "OwnerRefInvalidNamespace", text))]
    }

    /// Removes the `foregroundDeletion` finalizer once no dependent blocks the deletion. If blocking references form a
    /// cycle, breaks the cycle by clearing `blockOwnerDeletion`.
    private func finishForeground(_ object: OwnedObject, _ leader: ActingLeader) async -> ReconcileResult {
        let uid = object.target.uid
        let (isBlocked, cycle) = graph.withLock { ($0.isBlocked(uid), $0.ownersInCycle(with: uid)) }
        guard isBlocked else {
            guard let unseenDependents = await listUnseenDependents(of: object, leader),
                !unseenDependents.contains(where: { $0.owners.contains { $0.uid == uid && $0.blocksOwnerDeletion } }),
                !graph.withLock({ $0.isBlocked(uid) })
            else { return ReconcileResult(requeueAfter: 100) }
            return await removeFinalizer("foregroundDeletion", object, leader)
        }
        guard !cycle.isEmpty else { return ReconcileResult() }
        return await rewriteOwners([object], leader) { reference in
            guard cycle.contains(reference["uid"]?.string ?? "") else { return reference }
            var unblocked = reference
            unblocked["blockOwnerDeletion"] = false
            return unblocked
        }
    }

    /// Removes the references to `object` from its dependents, and then its `orphan` finalizer.
    private func orphan(_ object: OwnedObject, _ leader: ActingLeader) async -> ReconcileResult {
        let uid = object.target.uid
        guard let unseenDependents = await listUnseenDependents(of: object, leader) else {
            return ReconcileResult(requeueAfter: 100)
        }
        let cachedDependents = graph.withLock { graph in graph.dependents(of: uid).compactMap { graph.object($0) } }
        let cachedUIDs = Set(cachedDependents.map(\.target.uid))
        let dependents = cachedDependents + unseenDependents.filter { !cachedUIDs.contains($0.target.uid) }
        let released = await removeOwnerReferences(dependents, from: [uid], leader)
        guard released.failures.isEmpty else { return released }
        return await removeFinalizer("orphan", object, leader)
    }

    /// Lists dependents from the API server, because the graph may lack those that were created just before the owner's
    /// deletion. Only kinds whose informer is behind that deletion are listed. An informer may catch up meanwhile, so
    /// the caller must read the graph afterwards. Returns nil if a list fails.
    private func listUnseenDependents(of owner: OwnedObject, _ leader: ActingLeader) async -> [OwnedObject]? {
        let deletionRevision = UInt64(owner.resourceVersion) ?? 0
        let namespace = owner.target.scope
        var dependents: [OwnedObject] = []
        for source in sources.all where source.served.isNamespaced || namespace == nil {
            guard (UInt64(source.informer.resourceVersion) ?? 0) < deletionRevision else { continue }
            let resource = source.served.resource
            do throws(StatusError) {
                var options = ListOptions()
                options.isMetadataOnly = true
                let list = try await leader.client.list(resource, namespace: namespace, options)
                dependents += list.items.filter { item in
                    item.ownerReferences.contains { $0["uid"]?.string == owner.target.uid }
                }.map { OwnedObject(resource, $0) }
            } catch {
                guard error.isNotFound else { return nil }
            }
        }
        return dependents
    }

    /// Removes the references to `owners` from the objects.
    private func removeOwnerReferences(
        _ objects: [OwnedObject], from owners: [String], _ leader: ActingLeader
    ) async -> ReconcileResult {
        await rewriteOwners(objects, leader) { owners.contains($0["uid"]?.string ?? "") ? JSON?.none : $0 }
    }

    /// Applies `change` to each owner reference of the objects, as `patchMetadataList` describes.
    private func rewriteOwners(
        _ objects: [OwnedObject], _ leader: ActingLeader, _ change: @escaping @Sendable (JSON) -> JSON?
    ) async -> ReconcileResult {
        await withTaskGroup(of: ReconcileResult.self) { tasks in
            var total = ReconcileResult()
            for (i, object) in objects.enumerated() {
                if i >= Self.patchesMax, let finished = await tasks.next() { total.merge(finished) }
                tasks.addTask { await self.patchMetadataList("ownerReferences", of: object, leader, change) }
            }
            for await finished in tasks { total.merge(finished) }
            return total
        }
    }

    private func removeFinalizer(_ name: String, _ object: OwnedObject, _ leader: ActingLeader) async -> ReconcileResult
    {
        await patchMetadataList("finalizers", of: object, leader) { $0.string == name ? JSON?.none : $0 }
    }

    /// The maximum number of concurrent patches for one owner.
    private static let patchesMax = 16
    /// The maximum number of attempts at a patch that conflicts. Other controllers can update a new object several
    /// times a second.
    private static let attemptsMax = 8

    /// Reads the object, applies `change` to each entry of a metadata list, and patches the list with the
    /// resourceVersion as a precondition. To remove an entry, `change` must return `JSON?.none`; a bare `nil` would
    /// mean JSON null.
    private func patchMetadataList(
        _ list: String, of object: OwnedObject, _ leader: ActingLeader, _ change: @Sendable (JSON) -> JSON?
    ) async -> ReconcileResult {
        var result = ReconcileResult()
        for _ in 0..<Self.attemptsMax {
            do throws(StatusError) {
                let json = try await leader.client.get(
                    object.resource, namespace: object.target.scope, name: object.target.name)
                let old = json["metadata", list]?.elements ?? []
                let new = old.compactMap(change)
                guard json.uid == object.target.uid, new != old else { return ReconcileResult() }
                var patch: JSON = ["metadata": ["resourceVersion": .string(json.resourceVersion)]]
                patch["metadata", list] = new.isEmpty ? .null : .array(new)
                result = await leader.perform([.patch(object.resource, object.target, .merge, patch)])
                guard result.failures.contains(where: \.error.isConflict) else { return result }
            } catch {
                if error.isNotFound { return ReconcileResult() }
                // A failure must name a change, so the failed read is reported as an empty patch.
                let change = Change.patch(object.resource, object.target, .merge, [:])
                return ReconcileResult(failures: [.init(change: change, error: error)])
            }
        }
        return result
    }
}
