// The optional features that a container runtime reports. An older runtime reports none, and is assumed to have none.
import Protobuf

/// The features of one runtime handler, which a RuntimeClass selects by name. The default handler's name is empty.
package struct HandlerCapabilities: Sendable, Equatable, ProtobufMessage {
    package var name = ""
    /// Whether the runtime can make the mounts below a read-only mount read-only too.
    package var supportsRecursiveReadOnlyMounts = false
    /// Whether the runtime supports user namespaces for pods.
    package var hasUserNamespaces = false
    package init() {}

    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: name = try reader.string()
        case 2:
            var features = ProtobufReader(try reader.slice())
            while try features.next() {
                if features.field == 1 { supportsRecursiveReadOnlyMounts = try features.bool() }
                if features.field == 2 { hasUserNamespaces = try features.bool() }
            }
        default: break
        }
    }
}

/// The handlers and features from a `StatusResponse`.
package struct RuntimeCapabilities: Sendable, Equatable, ProtobufMessage {
    package var handlers: [HandlerCapabilities] = []
    /// Whether the runtime supports `supplementalGroupsPolicy: Strict`, which ignores the groups from the image.
    package var hasStrictGroups = false
    package init() {}

    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 3: handlers.append(try HandlerCapabilities(proto: reader.slice()))
        case 4:
            var features = ProtobufReader(try reader.slice())
            while try features.next() { if features.field == 1 { hasStrictGroups = try features.bool() } }
        default: break
        }
    }

    /// The features of the named handler; none if the runtime does not list it.
    package func of(_ handler: String) -> HandlerCapabilities {
        handlers.first { $0.name == handler } ?? HandlerCapabilities()
    }
}
