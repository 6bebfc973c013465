// Takes the condition `DisruptionTarget` back from a pod whose deletion did not follow, as when a master died between
// the two writes. A Job's failure policy would otherwise excuse any later failure of that pod.

import API

struct StaleDisruptionLoop: ControllerArea {
    private static let waitMilliseconds: Int64 = 120_000
    private let caches: Caches
    private let loop: Loop

    init(_ setup: ControllerSetup) {
        let caches: Caches = setup.caches
        self.caches = caches
        loop = Loop("disruption-controller", setup, seed: { caches.pods.all(.markedForDisruption).map(\.key) }) {
            key, leader in
            await leader.perform(caches.pods.get(key).map { Self.changes($0, now: leader.now()) } ?? [])
        }
    }

    private static func changes(_ pod: PodView, now: Int64) -> [Change] {
        guard let markedAt = pod.markedForDisruptionAt else { return [] }
        let wait: Int64 = markedAt + waitMilliseconds - now
        guard wait <= 0 else { return [.requeue(milliseconds: min(wait, waitMilliseconds))] }
        let condition: JSON = [
            "type": "DisruptionTarget", "status": "False", "reason": .null, "message": .null,
            "lastTransitionTime": .string(Timestamp.seconds(now))
        ]
        let patch: JSON = [
            "metadata": ["resourceVersion": .string(pod.resourceVersion)], "status": ["conditions": [condition]]
        ]
        return [.patch(.pods, Target(pod), subresource: "status", .strategic, patch)]
    }

    func registerHandlers() {
        caches.pods.onChange { [loop] key, _, new in if new?.markedForDisruptionAt != nil { loop.enqueue(key) } }
    }
}
