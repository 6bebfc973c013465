// The optional features that a container runtime reports. An older runtime reports none, and is assumed to have none.
import Protobuf

/// The features of one handler, which a RuntimeClass names; "" is the default one.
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

/// The part of `StatusResponse` beside the conditions.
package struct RuntimeAbilities: Sendable, Equatable, ProtobufMessage {
    package var handlers: [HandlerAbilities] = []
    /// A container can be kept out of the groups that its image names.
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
