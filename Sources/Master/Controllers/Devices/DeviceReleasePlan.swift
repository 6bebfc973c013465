// Removes finished pods from the reservations of their ResourceClaims. An unused claim is deallocated, and a claim that
// was generated for a pod is deleted. No I/O.

import API

package enum DeviceReleasePlan {
    /// The finalizer that prevents the deletion of a claim while devices are allocated to it.
    static let finalizer = "resource.kubernetes.io/delete-protection"

    /// `pods` holds the cached pods that reserve or own the claim, by name.
    package static func changes(_ claim: JSON, pods: [String: PodView]) -> [Change] {
        let consumers = claim["status", "reservedFor"]?.elements ?? []
        var changes: [Change] = []
        let remainingConsumers = consumers.filter { consumer in
            guard consumer["resource"] == "pods", consumer["apiGroup"]?.string?.isEmpty ?? true else { return true }
            let name = consumer["name"]?.string ?? ""
            let uid = consumer["uid"]?.string ?? ""
            if let pod = pods[name], pod.uid == uid { return !pod.needsNoDevices }
            // Have the API server confirm that the pod is gone, because the cache may lack a new pod or still have an
            // older pod of the same name.
            changes.append(.require(.missing(.pods, Target(namespace: claim.namespace, name: name, uid: uid))))
            return false
        }
        let hasFinalizer = claim.finalizers.contains(finalizer)
        let hasLostConsumers = remainingConsumers.count < consumers.count
        let isReleased = remainingConsumers.isEmpty && (hasLostConsumers || claim.isBeingDeleted)
        var changed = claim
        let isAllocated = claim["status", "allocation"].map { !$0.isNull } ?? false
        if hasLostConsumers || (isReleased && hasFinalizer && isAllocated) {
            changed["status", "reservedFor"] = remainingConsumers.isEmpty ? nil : .array(remainingConsumers)
            if isReleased && hasFinalizer {
                changed["status", "allocation"] = nil
                changed["status", "devices"] = nil
            }
            changes.append(.updateStatus(.resourceClaims, changed))
        }
        if isReleased && hasFinalizer {
            let otherFinalizers = claim.finalizers.filter { $0 != finalizer }
            changed["metadata", "finalizers"] = otherFinalizers.isEmpty ? nil : .array(otherFinalizers.map(JSON.string))
            changes.append(.update(.resourceClaims, changed))
        }
        return remainingConsumers.isEmpty ? changes + deleteGeneratedClaim(of: claim, pods) : changes
    }

    /// Deletes a generated claim once its pod has finished. The garbage collector would wait until the pod is deleted,
    /// which may be much later.
    private static func deleteGeneratedClaim(of claim: JSON, _ pods: [String: PodView]) -> [Change] {
        guard !claim.isBeingDeleted, let owner = claim.controllerReference, owner["kind"] == "Pod",
            let pod = pods[owner["name"]?.string ?? ""], let uid = owner["uid"]?.string
        else { return [] }
        let deletion = Change.delete(.resourceClaims, Target(claim), DeleteOptions(uid: claim.uid))
        if pod.uid == uid { return pod.needsNoDevices ? [deletion] : [] }
        return [.require(.missing(.pods, Target(namespace: claim.namespace, name: pod.name, uid: uid))), deletion]
    }
}

extension PodView {
    /// Whether the pod has finished, or is being deleted without ever having been scheduled.
    fileprivate var needsNoDevices: Bool { isFinished || (isBeingDeleted && nodeName.isEmpty) }
}
