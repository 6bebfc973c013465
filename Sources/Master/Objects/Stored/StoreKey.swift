// The storage keys of API objects, under `/registry/`.
import API
import KVCore

/// Builds storage keys. Admission and kinds use them for guards and allocation records.
package enum StoreKey {
    /// `/registry/<group or core>/<plural>/<namespace>/<name>`, without the namespace for cluster-scoped kinds.
    package static func object(_ resource: GroupVersionResource, namespace: String?, name: String) -> Key {
        Key(prefix(resource, namespace: namespace) + name)
    }
    /// The prefix of all objects of a resource, or of those of one namespace; ends with "/".
    package static func prefix(_ resource: GroupVersionResource, namespace: String? = nil) -> String {
        let group = resource.stored.group
        let all = "/registry/\(group.isEmpty ? "core" : group)/\(resource.resource)/"
        return namespace.map { $0.isEmpty ? all : "\(all)\($0)/" } ?? all
    }
}

extension GroupVersionResource {
    /// The resource under which objects are stored: versions of a resource share them, and Events are the same in both
    /// their groups.
    package var stored: GroupVersionResource {
        let isEvent = resource == "events" && group == "events.k8s.io"
        return GroupVersionResource(isEvent ? "" : group, "", resource)
    }
}
