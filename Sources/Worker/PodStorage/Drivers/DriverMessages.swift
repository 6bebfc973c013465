// Messages between the kubelet and CSI drivers. Names of calls and field numbers are those of CSI 1.x and of the
// kubelet's service for the registration of plugins.
import CRI
import Protobuf

enum RegistrationAPI {
    static let info = "/pluginregistration.Registration/GetInfo"
    static let notify = "/pluginregistration.Registration/NotifyRegistrationStatus"
    /// The plugin type with which CSI drivers register.
    static let csiPluginType = "CSIPlugin"
}

/// A plugin's `GetInfo` response.
struct PluginInfo: ProtobufMessage {
    var type = ""
    var name = ""
    /// The socket of the plugin's own service; empty if that is the registration socket.
    var endpoint = ""
    var versions: [String] = []

    mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: type = try reader.string()
        case 2: name = try reader.string()
        case 3: endpoint = try reader.string()
        case 4: versions.append(try reader.string())
        default: break
        }
    }
}

/// A driver's `NodeGetInfo` response.
struct DriverNodeInfo: ProtobufMessage {
    var id = ""
    /// The maximum number of the driver's volumes on this node; 0 for no limit.
    var volumesMax: Int64 = 0
    var topology: [String: String] = [:]

    mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: id = try reader.string()
        case 2: volumesMax = try reader.int64()
        case 3: topology = try TopologySegments(proto: reader.slice()).values
        default: break
        }
    }
}

private struct TopologySegments: ProtobufMessage {
    var values: [String: String] = [:]
    mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        if reader.field == 1 { try values.readEntry(&reader) }
    }
}

/// The node capabilities of a CSI driver. The raw values are CSI's.
enum DriverCapability: Int64, Sendable {
    /// Volumes are staged once per node before they are published to each pod.
    case staging = 1
    case expansion = 3
    /// The driver distinguishes access by one pod from access by several pods of a node.
    case singleWriter = 5
    /// The driver applies the pod's `fsGroup` itself (`VOLUME_MOUNT_GROUP`).
    case mountGroup = 6
}

/// One entry of a `NodeGetCapabilities` response.
struct DriverCapabilityEntry: ProtobufMessage {
    var number: Int64 = 0
    mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        guard reader.field == 1 else { return }
        // Field 1 is the message `RPC`, whose own field 1 is the capability's number.
        var inner = try reader.message()
        while try inner.next() { if inner.field == 1 { number = try inner.int64() } }
    }
}

/// How a volume is to be used: as a device or a file system, and with which access mode.
package struct VolumeCapability: Sendable, Equatable {
    /// A raw device instead of a file system.
    package var isBlock = false
    var fileSystem = ""
    package var mountOptions: [String] = []
    package var accessMode = "ReadWriteOnce"
    package init() {}

    /// Encodes the volume capability. `group` is for drivers that set the volume's group ownership themselves.
    func write(_ writer: inout ProtobufWriter, group: Int64?, _ capabilities: Set<DriverCapability>) {
        // Field 1 is `block`, an empty message. Field 2 is `mount`, and field 3 is `access_mode`.
        if isBlock {
            writer.message(1) { _ in }
        } else {
            writer.message(2) {
                $0.string(1, fileSystem)
                $0.strings(2, mountOptions)
                if let group { $0.string(3, String(group)) }
            }
        }
        writer.message(3) { $0.int64(1, csiAccessMode(capabilities.contains(.singleWriter))) }
    }

    /// Returns the CSI access mode number. A driver with the capability `singleWriter` distinguishes one writing pod
    /// from several on the same node.
    private func csiAccessMode(_ hasSingleWriter: Bool) -> Int64 {
        switch accessMode {
        case "ReadOnlyMany": 3  // MULTI_NODE_READER_ONLY
        case "ReadWriteMany": 5  // MULTI_NODE_MULTI_WRITER
        case "ReadWriteOncePod": hasSingleWriter ? 6 : 1  // SINGLE_NODE_SINGLE_WRITER or SINGLE_NODE_WRITER
        default: hasSingleWriter ? 7 : 1  // SINGLE_NODE_MULTI_WRITER or SINGLE_NODE_WRITER
        }
    }
}
