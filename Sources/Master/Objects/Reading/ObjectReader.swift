// The protocol through which authorization, admission and kinds read other objects. It reads local memory, never the
// network.
import API

/// An object's `namespace/name`, or its name if it has no namespace, and the object; nil if it is gone or unreadable.
package typealias ChangedObject = (key: String, object: JSON?)

/// Reads objects from local memory, as complete trees with apiVersion, kind and resourceVersion. `ViewReader`
/// implements it over a view, and is as current as that view.
package protocol ObjectReader: Sendable {
    func get(_ resource: GroupVersionResource, namespace: String?, name: String) -> JSON?
    func list(_ resource: GroupVersionResource, namespace: String?) -> [JSON]
    /// The served resource of a kind; nil for an unknown kind.
    func resource(of kind: GroupVersionKind) -> GroupVersionResource?
    /// A value that changes whenever the content does, so that callers can cache compiled objects; nil if it is
    /// unknown.
    var stamp: Int64? { get }
    /// The objects that differ from those that `cursor` has seen, which then has seen this reader's; nil if the reader
    /// cannot tell. Each resource needs its own cursor.
    func changes(of resource: GroupVersionResource, since cursor: inout ChangeCursor) -> [ChangedObject]?
    /// The objects that the pods on a node refer to; nil if the reader would have to scan all pods for that.
    func uses(on node: String) -> [PodIndex.Use]?
}

extension ObjectReader {
    package func resource(of kind: GroupVersionKind) -> GroupVersionResource? { nil }
    package var stamp: Int64? { nil }
    package func changes(of resource: GroupVersionResource, since cursor: inout ChangeCursor) -> [ChangedObject]? {
        nil
    }
    package func uses(on node: String) -> [PodIndex.Use]? { nil }
}
