// The garbage collector's views of an object. It follows every object of the cluster, so it keeps only a few numbers
// for those that have no owner and are not being deleted.

import API

/// An object's metadata as the garbage collector keeps it. A class, so that the graph and the informers share one
/// copy.
package final class OwnedObject: Sendable {
    package struct Reference: Sendable, Hashable {
        package var apiVersion: String
        package var kind: String
        package var name: String
        package var uid: String
        package var blocksOwnerDeletion: Bool

        /// Whether the owner has this group and kind, in any version.
        func isOfKind(_ wanted: GroupVersionKind) -> Bool {
            kind == wanted.kind && GroupVersionKind(apiVersion: apiVersion, kind: kind).group == wanted.group
        }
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

/// An object that matters only as a possible owner. Its UID, namespace and name are kept as hashes. If two hashes
/// collide, a dependent may be kept for too long, but none is deleted wrongly: the API server is asked before that.
struct PlainObject: Sendable {
    struct Place: Sendable {
        private let namespace: Int32
        private let name: Int32

        init(_ target: Target) { (namespace, name) = (Self.hash(target.namespace), Self.hash(target.name)) }

        /// Whether an object in this place can own objects of `dependentNamespace`: it must be cluster-scoped or in
        /// that namespace.
        func canOwn(in dependentNamespace: String) -> Bool {
            namespace == Self.hash(dependentNamespace) || namespace == Self.hash("")
        }

        func isNamed(_ wanted: String) -> Bool { name == Self.hash(wanted) }

        private static func hash(_ text: String) -> Int32 { Int32(truncatingIfNeeded: text.hashValue) }
    }

    let uid: UIDHash
    let place: Place
}

struct UIDHash: Sendable, Hashable {
    private let value: Int

    init(_ uid: String) { value = uid.hashValue }
}

/// The form in which an object is kept.
enum Ownership: Sendable {
    /// The object has owners or is being deleted.
    case tracked(OwnedObject)
    case plain(PlainObject)

    init(_ object: OwnedObject) {
        self =
            object.owners.isEmpty && !object.isBeingDeleted
            ? .plain(PlainObject(uid: UIDHash(object.target.uid), place: .init(object.target))) : .tracked(object)
    }

    var tracked: OwnedObject? { if case .tracked(let object) = self { object } else { nil } }

    var uid: UIDHash {
        switch self {
        case .tracked(let object): UIDHash(object.target.uid)
        case .plain(let object): object.uid
        }
    }
}
