// The protocol through which authorization, admission and kinds read other objects. It reads local memory, never the
// network.
import API

/// Reads objects out of local memory, as complete trees (apiVersion, kind, resourceVersion set). `ViewReader`
/// implements it over `Replica.view()`. It may lag: the API server repeats a refusal that is based on it after
/// ReadIndex.
package protocol ObjectReader: Sendable {
    func get(_ resource: GroupVersionResource, namespace: String?, name: String) -> JSON?
    func list(_ resource: GroupVersionResource, namespace: String?) -> [JSON]
    /// The served resource of a kind; nil for an unknown kind.
    func resource(of kind: GroupVersionKind) -> GroupVersionResource?
    /// Equal stamps mean equal content; nil when the reader cannot tell. Lets callers keep what they have compiled.
    var stamp: Int64? { get }
    /// The objects to which the pods on a node refer; nil when the reader cannot tell without looking at every pod.
    func uses(on node: String) -> [PodIndex.Use]?
}

extension ObjectReader {
    package func resource(of kind: GroupVersionKind) -> GroupVersionResource? { nil }
    package var stamp: Int64? { nil }
    package func uses(on node: String) -> [PodIndex.Use]? { nil }
}
