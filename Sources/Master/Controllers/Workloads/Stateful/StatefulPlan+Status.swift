// Computes a StatefulSet's status: how many pods exist, how many are ready, and how many have each revision.

import API

extension StatefulPlan {
    /// Returns the status update, if any, and a requeue for the time when the next ready pod becomes available.
    ///
    /// `current` and `update` are ControllerRevisions: the one that the pods had before the rolling update, and the one
    /// with the set's present template. `all` holds the set's pods, including those that a scale-down removes.
    func status(_ current: JSON, _ update: JSON) -> (requeues: [Change], changes: [Change]) {
        let pods = all.map(\.pod)
        func count(_ isCounted: (StatefulPod) -> Bool) -> Int64 { Int64(all.count(where: isCounted)) }
        // `deletedCurrent` counts the outdated pods that this round deletes; the cache still shows them as live.
        var currentReplicas = count { $0.revision == current.name && !$0.pod.isBeingDeleted } - deletedCurrent
        let updated = count { $0.revision == update.name && !$0.pod.isBeingDeleted }
        // `isReady(_:)` also requires the phase Running, whereas a pod's own `isReady` is only its Ready condition.
        let ready = count { isReady($0.pod) }
        let wanted = set.number("spec", "replicas", or: 1)
        var currentName = current.name
        let isRolling = set["spec", "updateStrategy", "type"] == "RollingUpdate"
        // The rolling update is complete, so the update revision becomes the current one.
        if isRolling && updated == wanted && ready == wanted && Int64(pods.count) == wanted {
            currentReplicas = updated
            currentName = update.name
        }
        var status: JSON = [
            "observedGeneration": .int(set.generation), "replicas": .int(Int64(pods.count))
        ]
        let optionalCounts = [
            ("readyReplicas", ready), ("currentReplicas", max(0, currentReplicas)), ("updatedReplicas", updated)
        ]
        for (name, number) in optionalCounts where number > 0 { status[name] = .int(number) }
        status["currentRevision"] = .string(currentName)
        status["updateRevision"] = .string(update.name)
        status["collisionCount"] = .int(set.number("status", "collisionCount"))
        status["conditions"] = set["status", "conditions"]
        status["availableReplicas"] = .int(
            count { isReady($0.pod) && $0.pod.isAvailable(minReadySeconds, now: now) })
        let requeues = pods.filter { $0.isReady && !$0.isAvailable(minReadySeconds, now: now) }
            .map { max(1, $0.readySince &+ minReadySeconds &* 1000 &- now) }.min()
        var object = set
        object["status"] = status
        let isChanged = status.withoutEmptyFields != (set["status"] ?? .null).withoutEmptyFields
        return (
            requeues.map { [.requeue(milliseconds: $0)] } ?? [], isChanged ? [.updateStatus(.statefulSets, object)] : []
        )
    }
}
