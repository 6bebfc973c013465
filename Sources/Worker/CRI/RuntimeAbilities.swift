// The optional features that a container runtime reports. An older runtime reports none, and is assumed to have none.
import Protobuf

/// The features of one runtime handler, which a RuntimeClass selects by name. The default handler's name is empty.
package struct HandlerAbilities: Sendable, Equatable, ProtobufMessage {
    package var name = ""
    /// Whether the runtime can make the mounts below a read-only mount read-only too.
    package var mountsReadOnlyRecursively = false
    /// Whether the runtime supports user namespaces for pods.
    package var hasUserNamespaces = false
    package init() {}

    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: name = try reader.string()
        case 2:
            var features = ProtobufReader(try reader.slice())
            while try features.next() {
                if features.field == 1 { mountsReadOnlyRecursively = try features.bool() }
                if features.field == 2 { hasUserNamespaces = try features.bool() }
            }
        default: break
        }
    }
}

/// The handlers and features from a `StatusResponse`.
package struct RuntimeAbilities: Sendable, Equatable, ProtobufMessage {
    package var handlers: [HandlerAbilities] = []
    /// Whether the runtime supports `supplementalGroupsPolicy: Strict`, which ignores the groups from the image.
    package var hasStrictGroups = false
    package init() {}

    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 3: handlers.append(try HandlerAbilities(proto: reader.slice()))
        case 4:
            var features = ProtobufReader(try reader.slice())
            while try features.next() { if features.field == 1 { hasStrictGroups = try features.bool() } }
        default: break
        }
    }

    package func of(_ handler: String) -> HandlerAbilities {
        handlers.first { $0.name == handler } ?? HandlerAbilities()
    }
}
