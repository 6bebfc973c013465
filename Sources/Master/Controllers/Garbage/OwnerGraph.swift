// The garbage collector's graph of owner references, built from object metadata. It decides what to do with an object
// whose owners are deleted or terminating. It does no I/O, but tells the caller which owners to look up before a
// deletion.

import API

/// An object's metadata as the garbage collector keeps it. A class, so that the graph and the informers, which both
/// have every object of the cluster, share one copy.
package final class OwnedObject: Sendable {
    package struct Reference: Sendable, Hashable {
        package var apiVersion: String
        package var kind: String
        package var name: String
        package var uid: String
        package var blocksOwnerDeletion: Bool
    }

    package let resource: GroupVersionResource
    package let target: Target
    package let owners: [Reference]
    package let isBeingDeleted: Bool
    let hasForegroundFinalizer: Bool
    /// Whether the object has the `orphan` finalizer.
    package let hasOrphanFinalizer: Bool
    package let resourceVersion: String

    package init(_ resource: GroupVersionResource, _ json: JSON) {
        self.resource = resource
        target = Target(json)
        owners = json.ownerReferences.map {
            Reference(
                apiVersion: $0["apiVersion"]?.string ?? "", kind: $0["kind"]?.string ?? "",
                name: $0["name"]?.string ?? "",
                uid: $0["uid"]?.string ?? "", blocksOwnerDeletion: $0["blockOwnerDeletion"]?.bool ?? false)
        }
        isBeingDeleted = json.isBeingDeleted
        hasForegroundFinalizer = json.finalizers.contains("foregroundDeletion")
        hasOrphanFinalizer = json.finalizers.contains("orphan")
        resourceVersion = json.resourceVersion
    }

    /// Whether the object is in foreground deletion, and so stays until its blocking dependents are gone.
    var waitsForDependents: Bool { isBeingDeleted && hasForegroundFinalizer }
}

/// The collector's decision about an object, by the state of its owners.
package enum OwnerVerdict: Sendable, Hashable {
    /// Nothing to do.
    case keep
    /// These owners are not in the graph. The caller must look them up in the API server and call `verdict` again.
    case lookUp([OwnedObject.Reference])
    /// At least one owner remains, so only the references to these missing or terminating owners are removed.
    case dropReferences([String])
    /// No owner remains, so the object is deleted with this propagation policy.
    case delete(policy: String)
}

/// The results of looking up owners that are not in the graph: whether each exists in the API server, by UID.
package typealias OwnerLookups = [String: Bool]

/// All objects and their owner references, by UID.
package struct OwnerGraph: Sendable {
    private var objects: [String: OwnedObject] = [:]
    /// The UIDs of each owner's dependents, by the owner's UID. The owner itself need not be in `objects`.
    private var dependents: [String: Set<String>] = [:]

    package init() {}

    package var count: Int { objects.count }

    package func object(_ uid: String) -> OwnedObject? { objects[uid] }

    /// The sorted UIDs of the objects that have this owner.
    package func dependents(of uid: String) -> [String] { (dependents[uid] ?? []).sorted() }

    /// The sorted UIDs of the objects that have an owner of this group and kind, in any version.
    package func dependents(ofKind kind: GroupVersionKind) -> [String] {
        objects.values.filter { object in
            object.owners.contains { owner in
                let ownerKind = GroupVersionKind(apiVersion: owner.apiVersion, kind: owner.kind)
                return ownerKind.kind == kind.kind && ownerKind.group == kind.group
            }
        }.map(\.target.uid).sorted()
    }

    /// Adds or updates an object, and returns the UIDs of the objects to recheck.
    package mutating func set(_ object: OwnedObject) -> [String] {
        let uid = object.target.uid
        let before = objects.updateValue(object, forKey: uid)
        let old = Set(before?.owners.map(\.uid) ?? [])
        let new = Set(object.owners.map(\.uid))
        for owner in old.subtracting(new) { unlink(uid, from: owner) }
        for owner in new.subtracting(old) { dependents[owner, default: []].insert(uid) }
        var toRecheck: [String] = []
        if !object.owners.isEmpty || object.isBeingDeleted { toRecheck.append(uid) }
        // Recheck the dependents only when foreground deletion begins. Doing so on every update of the owner could
        // enqueue thousands of objects each time.
        if object.waitsForDependents && before?.waitsForDependents != true { toRecheck += dependents(of: uid) }
        // Recheck a terminating owner when this object no longer blocks its deletion.
        let released = Self.blockedOwners(before).subtracting(Self.blockedOwners(object))
        toRecheck += released.sorted().filter { objects[$0]?.isBeingDeleted == true }
        return toRecheck
    }

    /// The owners whose foreground deletion waits for this object.
    private static func blockedOwners(_ object: OwnedObject?) -> Set<String> {
        Set(object?.owners.filter(\.blocksOwnerDeletion).map(\.uid) ?? [])
    }

    /// Removes a deleted object, and returns the UIDs of the objects to recheck.
    package mutating func remove(_ uid: String) -> [String] {
        guard let object = objects.removeValue(forKey: uid) else { return [] }
        for owner in object.owners { unlink(uid, from: owner.uid) }
        let waiting = object.owners.map(\.uid).filter { objects[$0]?.isBeingDeleted == true }
        return dependents(of: uid) + waiting
    }

    private mutating func unlink(_ uid: String, from owner: String) {
        dependents[owner]?.remove(uid)
        if dependents[owner]?.isEmpty == true { dependents[owner] = nil }
    }

    /// Decides what to do with an object, which may come from the graph or from a fresh read. `lookups` holds the
    /// results of earlier `lookUp` verdicts.
    package func verdict(_ object: OwnedObject, _ lookups: OwnerLookups = [:]) -> OwnerVerdict {
        guard !object.isBeingDeleted, !object.owners.isEmpty else { return .keep }
        let uid = object.target.uid
        // The owners by state: `live` ones exist, `dangling` ones do not, `waiting` ones are in foreground deletion,
        // and `unknown` ones must be looked up.
        var live: [String] = []
        var dangling: [String] = []
        var waiting: [String] = []
        var unknown: [OwnedObject.Reference] = []
        for owner in object.owners {
            if let cachedOwner = objects[owner.uid], canOwn(cachedOwner, object), cachedOwner.target.name == owner.name
            {
                if cachedOwner.waitsForDependents { waiting.append(owner.uid) } else { live.append(owner.uid) }
            } else {
                switch lookups[owner.uid] {
                case true?: live.append(owner.uid)
                case false?: dangling.append(owner.uid)
                case nil: unknown.append(owner)
                }
            }
        }
        if !unknown.isEmpty { return .lookUp(unknown) }
        if !live.isEmpty { return dangling.isEmpty && waiting.isEmpty ? .keep : .dropReferences(dangling + waiting) }
        if object.hasOrphanFinalizer { return .delete(policy: "Orphan") }
        let mustWaitForDependents = !waiting.isEmpty && !(dependents[uid] ?? []).isEmpty
        return .delete(policy: object.hasForegroundFinalizer || mustWaitForDependents ? "Foreground" : "Background")
    }

    /// Whether `owner` can own `object`: it must be cluster-scoped or in the same namespace.
    private func canOwn(_ owner: OwnedObject, _ object: OwnedObject) -> Bool {
        owner.target.namespace.isEmpty || owner.target.namespace == object.target.namespace
    }

    /// Whether dependents still block the object's foreground deletion.
    package func isBlocked(_ uid: String) -> Bool {
        (dependents[uid] ?? []).contains { dependent in
            objects[dependent]?.owners.contains { $0.uid == uid && $0.blocksOwnerDeletion } ?? false
        }
    }

    /// The owners that form a cycle with an object in foreground deletion. Each waits for the next, so none would ever
    /// be deleted.
    package func ownersInCycle(with uid: String) -> [String] {
        waitingOwners(of: uid).filter { owner in
            var seen: Set<String> = [owner]
            var stack = [owner]
            while let next = stack.popLast() {
                if next == uid { return true }
                stack += waitingOwners(of: next).filter { seen.insert($0).inserted }
            }
            return false
        }
    }

    /// The owners that are in foreground deletion and that this object blocks.
    private func waitingOwners(of uid: String) -> [String] {
        Self.blockedOwners(objects[uid]).sorted().filter { objects[$0]?.waitsForDependents == true }
    }

    /// References to owners that exist only in another namespace, which is invalid.
    package func ownersInOtherNamespaces(
        among owners: [OwnedObject.Reference], of object: OwnedObject
    ) -> [OwnedObject.Reference] {
        owners.filter { owner in objects[owner.uid].map { !canOwn($0, object) } ?? false }
    }
}
