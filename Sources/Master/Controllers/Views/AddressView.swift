// The controllers' cached view of an IPAddress object. It keeps few fields, because a cluster has one for each Service.

import API

package struct AddressView: Sendable, Hashable {
    /// The object's name and UID. The name is the IP address.
    package var target: Target
    /// Milliseconds since 1970.
    package var createdAt: Int64
    /// `namespace/name` of the Service that it refers to; nil when it refers to something else.
    package var service: String?
    /// Whether the API server's Service IP allocator manages this object.
    package var isAllocated: Bool
    /// Whether the object has both the allocator's `managed-by` label and the correct IP family label.
    package var hasLabels: Bool

    package init(_ object: JSON) {
        target = Target(object)
        createdAt = object.createdAt
        service = ServiceAddress.service(of: object)
        let labels = object.labels
        isAllocated = labels[ServiceAddress.managedByLabel] == ServiceAddress.allocator
        hasLabels = isAllocated && labels[ServiceAddress.familyLabel] == (target.name.contains(":") ? "IPv6" : "IPv4")
    }

    var reference: ObjectReference {
        ObjectReference(
            apiVersion: "networking.k8s.io/v1", kind: "IPAddress", namespace: "", name: target.name, uid: target.uid,
            resourceVersion: "")
    }
}
