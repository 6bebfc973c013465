// Messages between the kubelet and the drivers of ResourceClaims. Names of calls and field numbers are those of the
// kubelet's service `DRAPlugin`.
import API
import CRI
import Protobuf

enum ClaimAPI {
    /// The plugin type with which DRA drivers register.
    static let pluginType = "DRAPlugin"
    /// Maps each supported service name to its gRPC package version. Both versions have the same messages.
    static let services = ["v1.DRAPlugin": "v1", "v1beta1.DRAPlugin": "v1beta1"]

    static func path(_ apiVersion: String, _ method: String) -> String {
        "/k8s.io.kubelet.pkg.apis.dra.\(apiVersion).DRAPlugin/\(method)"
    }
}

/// One device that a driver has prepared for a claim.
package struct PreparedDevice: Sendable, Equatable, ProtobufMessage {
    /// The names of the claim's requests that this device satisfies; empty means all.
    package var requests: [String] = []
    /// The device's CDI names, which are passed to the runtime.
    package var names: [String] = []

    package init() {}

    init(requests: [String], names: [String]) { (self.requests, self.names) = (requests, names) }

    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: requests.append(try reader.string())
        case 4: names.append(try reader.string())
        default: break
        }
    }
}

/// A driver's result for one claim.
protocol ClaimResult: ProtobufMessage {
    /// Empty for a success.
    var error: String { get }
}

struct PrepareResult: ClaimResult {
    var devices: [PreparedDevice] = []
    var error = ""

    mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: devices.append(try PreparedDevice(proto: reader.slice()))
        case 2: error = try reader.string()
        default: break
        }
    }
}

struct UnprepareResult: ClaimResult {
    var error = ""
    mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        if reader.field == 1 { error = try reader.string() }
    }
}

/// One entry of a protobuf map from strings to messages.
struct MapEntry<Value: ProtobufMessage>: ProtobufMessage {
    var key = ""
    var value = Value()

    mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: key = try reader.string()
        case 2: value = try Value(proto: reader.slice())
        default: break
        }
    }
}
