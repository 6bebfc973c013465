// Lifts the cordons of planned work once the cluster's turn is free. A command lifts its own, but its turn can end
// without it: by a request, by another command, or by a restore.
import API

/// The cordon that a reboot or a removal sets. An annotation tells it from an operator's cordon, which stays.
package enum TurnCordon {
    static let annotation: String = NodeView.turnCordonAnnotation

    /// Merge patches for a Node.
    package static var setting: JSON { patch(annotation: "true", unschedulable: true) }
    package static var lifting: JSON { patch(annotation: .null, unschedulable: .null) }

    package static func isSet(on node: JSON) -> Bool { node["metadata", "annotations", annotation] != nil }

    private static func patch(annotation value: JSON, unschedulable: JSON) -> JSON {
        ["metadata": ["annotations": .object([annotation: value])], "spec": ["unschedulable": unschedulable]]
    }
}

struct CordonLoop: ControllerArea {
    private let caches: Caches
    private let loop: Loop

    init(_ setup: ControllerSetup) {
        let (caches, isTurnHeld) = (setup.caches, setup.options.isTurnHeld)
        self.caches = caches
        loop = Loop(
            "turn-cordon-controller", setup, width: 1, seed: { caches.nodes.all.filter(\.hasTurnCordon).map(\.name) }
        ) { name, leader in
            guard let node = caches.nodes.get(name), node.hasTurnCordon else { return ReconcileResult() }
            // The end of a turn causes no event.
            if isTurnHeld() { return ReconcileResult(requeueAfter: 1000) }
            var patch = TurnCordon.lifting
            patch["metadata", "resourceVersion"] = .string(node.resourceVersion)
            return await leader.perform([.patch(.nodes, node.target, .merge, patch)])
        }
    }

    func registerHandlers() {
        caches.nodes.onChange { [loop] name, _, new in if new?.hasTurnCordon == true { loop.enqueue(name) } }
    }
}
