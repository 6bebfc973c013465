// The messages between the kubelet and device plugins. Method names and field numbers follow the device plugin API
// `v1beta1`.
import CRI
import Pods
import Protobuf

enum DevicePluginAPI {
    static let version = "v1beta1"
    /// The type that a device plugin below `plugins_registry` reports.
    static let pluginType = "DevicePlugin"
    static let options = "/v1beta1.DevicePlugin/GetDevicePluginOptions"
    static let register = "/v1beta1.Registration/Register"
    static let listAndWatch = "/v1beta1.DevicePlugin/ListAndWatch"
    static let preferredAllocation = "/v1beta1.DevicePlugin/GetPreferredAllocation"
    static let allocate = "/v1beta1.DevicePlugin/Allocate"
    static let preStart = "/v1beta1.DevicePlugin/PreStartContainer"
}

/// The registration of a plugin.
struct PluginRegistration: Sendable, Equatable, ProtobufMessage {
    var version = ""
    /// The file name of the plugin's socket, which is in the same directory as the kubelet's.
    var endpoint = ""
    var resource = ""
    var options = PluginOptions()
    init() {}

    mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: version = try reader.string()
        case 2: endpoint = try reader.string()
        case 3: resource = try reader.string()
        case 4: options = try PluginOptions(proto: reader.slice())
        default: break
        }
    }
}

struct PluginOptions: Sendable, Equatable, ProtobufMessage {
    var requiresPreStart = false
    var hasPreferredAllocation = false
    init() {}
    mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: requiresPreStart = try reader.bool()
        case 2: hasPreferredAllocation = try reader.bool()
        default: break
        }
    }
}

/// One device as a plugin lists it.
struct PluginDevice: ProtobufMessage {
    var id = ""
    var isHealthy = false
    /// The device's NUMA nodes; empty if the plugin reports none.
    var nodes = NUMAMask()
    mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: id = try reader.string()
        case 2: isHealthy = try reader.string() == "Healthy"
        case 3:
            // A message without a number means NUMA node 0.
            let numbers = try RepeatedMessage<WrappedInt>(proto: reader.slice()).values.map(\.value)
            nodes = NUMAMask(numbers.map { Int(clamping: $0) })
        default: break
        }
    }
}

/// The settings that a container needs to use its devices.
package struct DeviceAccess: Sendable, Equatable, ProtobufMessage {
    /// A device file of the host that is exposed in the container.
    package struct DeviceNode: Sendable, Equatable, ProtobufMessage {
        package var containerPath = ""
        package var hostPath = ""
        package var permissions = ""
        package init() {}
        package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
            switch reader.field {
            case 1: containerPath = try reader.string()
            case 2: hostPath = try reader.string()
            case 3: permissions = try reader.string()
            default: break
            }
        }
    }

    package var environment: [String: String] = [:]
    package var mounts: [ContainerMount] = []
    package var nodes: [DeviceNode] = []
    package var annotations: [String: String] = [:]
    /// The CDI (Container Device Interface) names of the devices, which the runtime resolves.
    package var namedDevices: [String] = []
    package init() {}

    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: try environment.readEntry(&reader)
        case 2: mounts.append(try Self.mount(reader.slice()))
        case 3: nodes.append(try DeviceNode(proto: reader.slice()))
        case 4: try annotations.readEntry(&reader)
        case 5: namedDevices.append(try SingleString(proto: reader.slice()).value)
        default: break
        }
    }

    private static func mount(_ bytes: ArraySlice<UInt8>) throws(ProtobufError) -> ContainerMount {
        var mount = ContainerMount(containerPath: "", hostPath: "")
        var reader = ProtobufReader(bytes)
        while try reader.next() {
            switch reader.field {
            case 1: mount.containerPath = try reader.string()
            case 2: mount.hostPath = try reader.string()
            case 3: mount.isReadOnly = try reader.bool()
            default: break
            }
        }
        return mount
    }
}

/// A message whose field 1 is a repeated string.
struct RepeatedString: ProtobufMessage {
    var values: [String] = []
    mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        if reader.field == 1 { values.append(try reader.string()) }
    }
}
