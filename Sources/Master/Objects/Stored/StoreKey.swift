// The storage keys of API objects, under `/registry/`.
import API
import KVCore

/// Builds storage keys. Admission and kinds use them for guards and allocation records.
package enum StoreKey {
    /// `/registry/<group or core>/<plural>/<namespace>/<name>`, without the namespace for cluster-scoped kinds.
    package static func object(_ resource: GroupVersionResource, namespace: String?, name: String) -> Key {
        var bytes = prefixBytes(resource, namespace: namespace, spare: name.utf8.count)
        bytes.append(contentsOf: name.utf8)
        return Key(bytes)
    }
    /// The prefix of all objects of a resource, or of those of one namespace; ends with "/".
    package static func prefix(_ resource: GroupVersionResource, namespace: String? = nil) -> String {
        String(decoding: prefixBytes(resource, namespace: namespace, spare: 0), as: UTF8.self)
    }

    /// Builds the prefix in one allocation, with room for `spare` more bytes.
    private static func prefixBytes(_ resource: GroupVersionResource, namespace: String?, spare: Int) -> [UInt8] {
        let storedGroup = resource.stored.group
        let (root, group, namespace) = ("/registry", storedGroup.isEmpty ? "core" : storedGroup, namespace ?? "")
        let partBytes = root.utf8.count + group.utf8.count + resource.resource.utf8.count + namespace.utf8.count
        var bytes: [UInt8] = []
        bytes.reserveCapacity(partBytes + (namespace.isEmpty ? 3 : 4) + spare)
        func append(_ part: String) {
            bytes.append(contentsOf: part.utf8)
            bytes.append(UInt8(ascii: "/"))
        }
        append(root)
        append(group)
        append(resource.resource)
        if !namespace.isEmpty { append(namespace) }
        return bytes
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
