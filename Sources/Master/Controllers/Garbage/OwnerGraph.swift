// The garbage collector's graph of owner references, built from object metadata. It decides what to do with an object
// whose owners are deleted or terminating. It does no I/O, but tells the caller which owners to look up before a
// deletion.

import API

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
    /// The objects that have owners or are being deleted. All others are in `plainObjects`.
    private var objects: [UIDHash: OwnedObject] = [:]
    private var plainObjects: [UIDHash: PlainObject.Place] = [:]
    /// The UIDs of each owner's dependents, by the owner's UID. The owner itself need not be in `objects`.
    private var dependents: [UIDHash: Set<String>] = [:]
    private var deletedOwners = DeletedOwners()

    package init() {}

    package var count: Int { objects.count + plainObjects.count }

    /// The object, if it has owners or is being deleted.
    package func object(_ uid: String) -> OwnedObject? { objects[UIDHash(uid)] }

    /// The sorted UIDs of the objects that have this owner.
    package func dependents(of uid: String) -> [String] { (dependents[UIDHash(uid)] ?? []).sorted() }

    /// The sorted UIDs of the objects that have an owner of this group and kind, in any version.
    package func dependents(ofKind kind: GroupVersionKind) -> [String] {
        objects.values.filter { $0.owners.contains { $0.isOfKind(kind) } }.map(\.target.uid).sorted()
    }

    /// The UIDs in all owner references of this group and kind.
    func owners(ofKind kind: GroupVersionKind) -> Set<String> {
        Set(objects.values.flatMap { $0.owners.filter { $0.isOfKind(kind) }.map(\.uid) })
    }

    /// Whether the owner is known to be deleted, without a lookup in the API server.
    package func isDeleted(owner uid: String) -> Bool { deletedOwners.contains(UIDHash(uid)) }

    /// Records the deletion of owners, and returns the UIDs of the objects to recheck.
    mutating func recordDeletion(of owners: Set<String>) -> [String] {
        // The owners with dependents come last, so that the limit of the record drops the others first.
        for uid in owners { deletedOwners.insert(UIDHash(uid)) }
        let withDependents = owners.filter { dependents[UIDHash($0)] != nil }.sorted()
        for uid in withDependents { deletedOwners.insert(UIDHash(uid)) }
        return withDependents.flatMap { dependents(of: $0) }
    }

    /// The sorted UIDs of the objects that are being deleted, or that have an owner which is not known to be live.
    package var unsettled: [String] {
        objects.values.filter { $0.isBeingDeleted || verdict($0) != .keep }.map(\.target.uid).sorted()
    }

    /// Adds or updates an object, and returns the UIDs of the objects to recheck.
    package mutating func set(_ object: OwnedObject) -> [String] { set(Ownership(object)) }

    mutating func set(_ ownership: Ownership) -> [String] {
        let (key, object) = (ownership.uid, ownership.tracked)
        let before = objects[key]
        objects[key] = object
        plainObjects[key] = if case .plain(let plain) = ownership { plain.place } else { nil }
        guard let uid = (object ?? before)?.target.uid else { return [] }
        let old = Set(before?.owners.map(\.uid) ?? [])
        let new = Set(object?.owners.map(\.uid) ?? [])
        for owner in old.subtracting(new) { unlink(uid, from: owner) }
        for owner in new.subtracting(old) { dependents[UIDHash(owner), default: []].insert(uid) }
        var toRecheck = object == nil ? [] : [uid]
        // Recheck the dependents only when foreground deletion begins. Doing so on every update of the owner could
        // enqueue thousands of objects each time.
        if object?.waitsForDependents == true && before?.waitsForDependents != true { toRecheck += dependents(of: uid) }
        // Recheck a terminating owner when this object no longer blocks its deletion.
        let released = Self.blockedOwners(before).subtracting(Self.blockedOwners(object))
        toRecheck += released.sorted().filter { self.object($0)?.isBeingDeleted == true }
        return toRecheck
    }

    /// The owners whose foreground deletion waits for this object.
    private static func blockedOwners(_ object: OwnedObject?) -> Set<String> {
        Set(object?.owners.filter(\.blocksOwnerDeletion).map(\.uid) ?? [])
    }

    /// Removes a deleted object, and returns the UIDs of the objects to recheck.
    package mutating func remove(_ uid: String) -> [String] { remove(UIDHash(uid)) }

    mutating func remove(_ key: UIDHash) -> [String] {
        if dependents[key] != nil { deletedOwners.insert(key) }
        return forget(key)
    }

    /// Removes an object that may still exist, because its resource is no longer served. Returns the UIDs of the
    /// objects to recheck.
    package mutating func forget(_ uid: String) -> [String] { forget(UIDHash(uid)) }

    mutating func forget(_ key: UIDHash) -> [String] {
        if plainObjects.removeValue(forKey: key) != nil { return (dependents[key] ?? []).sorted() }
        guard let removed = objects.removeValue(forKey: key) else { return [] }
        for owner in removed.owners { unlink(removed.target.uid, from: owner.uid) }
        let waiting = removed.owners.map(\.uid).filter { object($0)?.isBeingDeleted == true }
        return (dependents[key] ?? []).sorted() + waiting
    }

    private mutating func unlink(_ uid: String, from owner: String) {
        let key = UIDHash(owner)
        dependents[key]?.remove(uid)
        if dependents[key]?.isEmpty == true { dependents[key] = nil }
    }

    /// The namespace and name of any object in the graph.
    private func place(of uid: String) -> PlainObject.Place? {
        plainObjects[UIDHash(uid)] ?? object(uid).map { PlainObject.Place($0.target) }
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
            if let place = place(of: owner.uid), place.canOwn(in: object.target.namespace), place.isNamed(owner.name) {
                let isWaiting = self.object(owner.uid)?.waitsForDependents == true
                if isWaiting { waiting.append(owner.uid) } else { live.append(owner.uid) }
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
        let mustWaitForDependents = !waiting.isEmpty && dependents[UIDHash(uid)] != nil
        return .delete(policy: object.hasForegroundFinalizer || mustWaitForDependents ? "Foreground" : "Background")
    }

    /// Whether dependents still block the object's foreground deletion.
    package func isBlocked(_ uid: String) -> Bool {
        (dependents[UIDHash(uid)] ?? []).contains { dependent in
            object(dependent)?.owners.contains { $0.uid == uid && $0.blocksOwnerDeletion } ?? false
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
        Self.blockedOwners(object(uid)).sorted().filter { object($0)?.waitsForDependents == true }
    }

    /// References to owners that exist only in another namespace, which is invalid.
    package func ownersInOtherNamespaces(
        among owners: [OwnedObject.Reference], of object: OwnedObject
    ) -> [OwnedObject.Reference] {
        owners.filter { place(of: $0.uid)?.canOwn(in: object.target.namespace) == false }
    }
}
