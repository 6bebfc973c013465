// Watches the API for the pods that are assigned to this node. While the API is unreachable it reports nothing, and
// running pods continue. It keeps no copy of the pods; `NodePods` has them, and after each list works out which ones
// the API no longer has.
import API
import Logging
import Pods

/// An update about this node's pods, from the API or from a manifest source.
package enum PodUpdate: Sendable {
    case all([JSON])
    case changed(JSON)
    case gone(uid: String)
    /// All static pods of one source.
    case manifests([JSON], ManifestSource)
}

package struct PodSource: Sendable {
    private let follower: Follower<JSON>

    package init(
        client: any ObjectClient, nodeName: String, logger: Logger, report: @escaping @Sendable (PodUpdate) -> Void
    ) {
        let scope = InformerScope(.pods, fieldSelector: "spec.nodeName=\(nodeName)")
        // A `Follower` lists and then watches. `item` filters only the lists, so watch events are filtered below.
        follower = Follower(client, scope, item: Self.runnablePod) { event in
            switch event {
            case .listed(let pods, _): report(.all(pods))
            case .changed(.added(let pod)), .changed(.modified(let pod)):
                if let pod = Self.runnablePod(pod) { report(.changed(pod)) }
            case .changed(.deleted(let pod)): report(.gone(uid: pod.uid))
            case .changed(.bookmark): break
            case .failed(let error):
                logger.info("failed to list or watch pods", metadata: ["error": "\(error)"])
            }
        }
    }

    /// Filters out the pod objects that only represent Tern's built-in components and must not be run.
    @Sendable private static func runnablePod(_ pod: JSON) -> JSON? { ComponentPod.isComponent(pod) ? nil : pod }

    /// Runs until the task is cancelled.
    package func run() async { await follower.run() }
}
