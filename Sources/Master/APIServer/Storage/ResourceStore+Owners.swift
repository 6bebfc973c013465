// Tracks `managedFields` in writes other than an apply. Tracking begins when an object is created, or else at its first
// apply. Decision 0037 gives the reasons for the objects that begin without it.
import API
import Admission
import KVCore
import Objects

extension ResourceStore {
    /// The field manager of client-side `kubectl apply`. Its writes are always tracked, to allow a later switch to
    /// server-side apply.
    private static let clientSideApply = "kubectl-client-side-apply"
    /// The resources that programs write every few seconds and that nobody applies.
    private static let untracked: Set<GroupVersionResource> = [
        GroupVersionResource.events.stored, GroupVersionResource.leases.stored
    ]
    /// An object that is larger with its `managedFields` is stored without them, so that a client can still send it back.
    private static let trackedBytesMax = 3 << 20

    func fieldManagerCall(_ call: WriteCall) -> ServerSideApply.WriteContext {
        ServerSideApply.WriteContext(
            manager: call.fieldManager, subresource: call.fieldSubresource ?? call.subresource,
            hasStatus: call.resource.subresource("status") != nil, now: Timestamp.text(call.consultation.now(now)))
    }

    /// The `managedFields` after a write, before admission has changed `new`. `old` is nil for a creation.
    func owners(after call: WriteCall, from old: JSON?, to new: JSON) -> ManagedFields {
        if let appliedManagedFields = call.appliedManagedFields { return appliedManagedFields }
        if call.fieldSubresource == "scale", let old { return self.owners(afterScaling: call, from: old, to: new) }
        let stored = old?["metadata", "managedFields"]
        var owners = ManagedFields(stored) ?? ManagedFields()
        // A client can replace the entries, or end the tracking with none or an empty one. It is ignored if
        // they are unreadable.
        if call.subresource.isEmpty, let requested = new["metadata", "managedFields"], requested != stored {
            if requested == [[:]] || requested == [] && call.resource.custom == nil { owners = ManagedFields() }
            if let replacement = ManagedFields(requested), !replacement.isEmpty { owners = replacement }
        }
        guard !owners.isEmpty || Self.beginsTracking(call, isCreation: old == nil) else { return owners }
        return ServerSideApply(schema, kind: call.resource.kind)
            .updated(owners, from: old, to: new, fieldManagerCall(call))
    }

    private static func beginsTracking(_ call: WriteCall, isCreation: Bool) -> Bool {
        if call.fieldManager == clientSideApply { return true }
        return isCreation && !call.isInProcess && !untracked.contains(call.gvr.stored)
    }

    /// The `managedFields` to store with the updated object. They keep their times if nothing else changes, so that a
    /// repeated apply writes nothing.
    static func managedFields(_ owners: ManagedFields, of object: JSON, replacing old: JSON) -> JSON? {
        guard !owners.isEmpty, let stored = old["metadata", "managedFields"] else { return owners.tree }
        var asBefore = object
        asBefore["metadata", "managedFields"] = stored
        asBefore["metadata", "resourceVersion"] = old["metadata", "resourceVersion"]
        return asBefore == old && ManagedFields(stored)?.hasSameOwners(as: owners) == true ? stored : owners.tree
    }

    /// The value to store for the object, which loses its `managedFields` if they make it too large.
    func encodedWithinLimit(_ object: inout JSON, _ call: WriteCall, _ view: KVView) -> [UInt8] {
        let value = encoded(object, call, view)
        guard value.count > Self.trackedBytesMax, call.appliedManagedFields == nil else { return value }
        object["metadata", "managedFields"] = nil
        return encoded(object, call, view)
    }
}
