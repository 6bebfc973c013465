// Messages between the kubelet and CSI drivers. Names of calls and field numbers are those of CSI 1.x and of the
// kubelet's service for the registration of plugins.
import CRI
import Protobuf

enum RegistrationAPI {
    static let info = "/pluginregistration.Registration/GetInfo"
    static let notify = "/pluginregistration.Registration/NotifyRegistrationStatus"
    /// The plugin type with which CSI drivers register.
    static let driver = "CSIPlugin"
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
enum DriverAbility: Int64, Sendable {
    /// Volumes are staged once per node before they are published to each pod.
    case staging = 1
    case expansion = 3
    /// The driver distinguishes access by one pod from access by several pods of a node.
    case singleWriter = 5
    /// The driver applies the pod's `fsGroup` itself (`VOLUME_MOUNT_GROUP`).
    case mountGroup = 6
}

/// One entry of a `NodeGetCapabilities` response.
struct DriverAbilityEntry: ProtobufMessage {
    var number: Int64 = 0
    mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        guard reader.field == 1 else { return }
        var inner = try reader.message()
        while try inner.next() { if inner.field == 1 { number = try inner.int64() } }
    }
}

/// How a volume is to be used (`VolumeCapability`).
package struct VolumeUse: Sendable, Equatable {
    /// A raw device instead of a file system.
    package var isBlock = false
    var fileSystem = ""
    package var mountOptions: [String] = []
    package var accessMode = "ReadWriteOnce"
    package init() {}

    /// Encodes the volume capability. `group` is for drivers that set the volume's group ownership themselves.
    func write(_ w: inout ProtobufWriter, group: Int64?, _ abilities: Set<DriverAbility>) {
        if isBlock {
            w.message(1) { _ in }
        } else {
            w.message(2) {
                $0.string(1, fileSystem)
                $0.strings(2, mountOptions)
                if let group { $0.string(3, String(group)) }
            }
        }
        w.message(3) { $0.int64(1, mode(abilities.contains(.singleWriter))) }
    }

    /// Returns the CSI access mode number. `isFine` says that the driver has the capability `singleWriter`, and so
    /// distinguishes one writing pod from several on the same node.
    private func mode(_ isFine: Bool) -> Int64 {
        switch accessMode {
        case "ReadOnlyMany": 3
        case "ReadWriteMany": 5
        case "ReadWriteOncePod": isFine ? 6 : 1
        default: isFine ? 7 : 1
        }
    }
}
