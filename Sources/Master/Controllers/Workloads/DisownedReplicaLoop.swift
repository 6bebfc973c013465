// Takes the condition of a `Replacement` from a pod that has lost its ReplicaSet, as by a new label or an orphaning
// deletion. No set would ever answer it.
import API

struct DisownedReplicaLoop: ControllerArea {
    private let caches: Caches
    private let loop: Loop

    init(_ setup: ControllerSetup) {
        let caches: Caches = setup.caches
        self.caches = caches
        loop = Loop("disowned-replica-controller", setup, seed: { caches.pods.all(.leaving).map(\.key) }) {
            key, leader in
            guard let pod = caches.pods.get(key), Self.isDisowned(pod) else { return ReconcileResult() }
            return await leader.perform([LeavingReplicas.withdrawal(for: pod)])
        }
    }

    private static func isDisowned(_ pod: PodView) -> Bool {
        pod.replacement != nil && pod.isActive && !["ReplicaSet", "ReplicationController"].contains(pod.owner?.kind)
    }

    func registerHandlers() {
        caches.pods.onChange { [loop] key, _, new in if let new, Self.isDisowned(new) { loop.enqueue(key) } }
    }
}
