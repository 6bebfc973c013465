// Removes a pod that its Job no longer needs. The pod loses the tracking finalizer before its deletion, because the Job
// would otherwise count the deletion as a failure. An annotation records that step: if the deletion does not follow,
// the pod gets its finalizer back, and the Job counts its result.

import API

enum SurplusJobPod {
    /// Both writes fail if the pod has changed, because it may have finished.
    static func removal(_ pod: PodView) -> [Change] {
        let options: DeleteOptions = DeleteOptions(uid: pod.uid, resourceVersion: pod.resourceVersion)
        let deletion: Change = .delete(.pods, Target(pod), options)
        guard pod.isTracked else { return [deletion] }
        return [patch(pod, list: "$deleteFromPrimitiveList/finalizers", mark: .string(pod.uid)), deletion]
    }

    /// Undoes the removals that stopped before the deletion.
    static func restorations(_ pods: [PodView]) -> [Change] {
        let spared: [PodView] = pods.filter { $0.job?.isSurplus == true && !$0.isBeingDeleted }
        return spared.isEmpty ? [] : [.inParallel(spared.map { patch($0, list: "finalizers", mark: .null) })]
    }

    private static func patch(_ pod: PodView, list: String, mark: JSON) -> Change {
        let metadata: JSON = [
            list: [.string(JobPlan.finalizer)], "annotations": [JobPodView.surplusAnnotation: mark],
            "uid": .string(pod.uid), "resourceVersion": .string(pod.resourceVersion)
        ]
        return .patch(.pods, Target(pod), .strategic, ["metadata": metadata])
    }
}
