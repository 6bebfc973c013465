// A pending write, as admission plugins and kinds see it. They modify the object and add to its transaction, but never
// write to the store themselves.
import API
import KVCore

/// A write on its way to the store, as admission and kind behaviour see it.
package struct WriteRequest: Sendable {
    package enum Operation: String, Sendable {
        case create = "CREATE", update = "UPDATE", delete = "DELETE", connect = "CONNECT"
    }
    package var operation: Operation
    package var attributes: RequestAttributes
    package var kind: GroupVersionKind
    /// The new object, decoded and defaulted, which admission may change. Null on delete.
    package var object: JSON
    /// The stored object; nil on create.
    package var old: JSON?
    package var isDryRun: Bool
    /// The time of the write in seconds since 1970, for timestamps.
    package var now: Double
    package var fieldManager: String = ""
    /// False if the client sent a new object without labels, so that those of `object` are defaults.
    package var bringsLabels: Bool = true
    /// Warnings for the client, each becomes a `Warning: 299` header.
    package var warnings: [String] = []
    /// Extra conditions for the write's transaction, such as the revision of the Namespace or of an allocation record.
    package var guards: [Compare] = []
    /// Extra writes in the same transaction, such as the allocation of a Service's IP address or node port.
    package var effects: [Op] = []

    package init(
        operation: Operation, attributes: RequestAttributes, kind: GroupVersionKind, object: JSON, old: JSON?,
        isDryRun: Bool, now: Double
    ) {
        self.operation = operation
        self.attributes = attributes
        self.kind = kind
        self.object = object
        self.old = old
        self.isDryRun = isDryRun
        self.now = now
    }
}

/// One cause of a 422 Invalid, with upstream's reason (`FieldValueRequired`, `FieldValueInvalid`, ...) and message.
package typealias FieldError = StatusCause

extension WriteRequest {
    /// Whether the request is for this resource of the core group, and not for a subresource.
    package func isCore(_ resource: String) -> Bool {
        attributes.group.isEmpty && attributes.resource == resource && attributes.subresource.isEmpty
    }

    package var resource: GroupVersionResource {
        GroupVersionResource(attributes.group, attributes.version, attributes.resource)
    }

    /// The object's name, or that of the request.
    package var objectName: String {
        if !object.name.isEmpty { return object.name }
        return attributes.name.isEmpty ? old?.name ?? "" : attributes.name
    }

    /// The object's name in error messages. For a generated name this is the prefix, so that a controller's repeated
    /// failures become one event.
    private var nameInErrors: String {
        if hasGeneratedName { return object["metadata", "generateName"]?.string ?? "" }
        let name = objectName
        return name.isEmpty && operation == .create ? "Unknown" : name
    }

    /// Whether the server generated the object's name from `generateName`.
    package var hasGeneratedName: Bool {
        guard operation == .create, attributes.name.isEmpty else { return false }
        let prefix = object["metadata", "generateName"]?.string ?? ""
        let name = objectName
        return !prefix.isEmpty && name.hasPrefix(prefix) && name.utf8.count == prefix.utf8.count + Identity.suffixBytes
    }

    /// The 403 error with which admission refuses this write.
    package func forbidden(_ reason: String) -> StatusError { Status.forbidden(resource, nameInErrors, reason) }
}
