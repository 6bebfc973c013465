// The gRPC client of one CSI driver, with one short method per call. CSI requires every call to be idempotent.
// `DriverVolumes` decides when to call.
import API
import CRI
import NIOCore
import NetGRPC
import Protobuf

struct DriverClient: Sendable {
    /// The timeout of a call to a driver, as in Kubernetes.
    private static let timeout = TimeAmount.seconds(120)

    let name: String
    private let channel: GRPCChannel
    private(set) var abilities: Set<DriverAbility> = []

    init(name: String, socket: String, group: any EventLoopGroup) {
        self.name = name
        channel = GRPCChannel(target: .unix(path: socket), group: group)
    }

    func close() async { await channel.close() }

    private func call(
        _ method: String, _ build: (inout ProtobufWriter) -> Void = { _ in }
    ) async throws(VolumeError) -> [UInt8] {
        var request = ProtobufWriter()
        build(&request)
        do throws(GRPCStatus) {
            return try await channel.unary("/csi.v1.Node/\(method)", request.bytes, timeout: Self.timeout)
        } catch { throw Self.failure(error) }
    }

    private static func failure(_ status: GRPCStatus) -> VolumeError {
        VolumeError(RuntimeError(code: status.code.rawValue, message: status.message).rpcDescription)
    }

    /// The result of `NodeUnpublishVolume` or `NodeUnstageVolume`.
    enum Release {
        case done
        /// NOT_FOUND: the driver has deleted or forgotten the volume, and may have left it mounted.
        case unknownVolume
    }

    private func release(_ method: String, _ handle: String, _ path: String) async throws(VolumeError) -> Release {
        var request = ProtobufWriter()
        request.string(1, handle)
        request.string(2, path)
        do throws(GRPCStatus) {
            _ = try await channel.unary("/csi.v1.Node/\(method)", request.bytes, timeout: Self.timeout)
            return .done
        } catch {
            guard error.code == .notFound else { throw Self.failure(error) }
            return .unknownVolume
        }
    }

    private func read<Message: ProtobufMessage>(_ bytes: [UInt8]) throws(VolumeError) -> Message {
        do { return try Message(proto: bytes) } catch {
            throw VolumeError("the answer of driver \(name): \(error.message)")
        }
    }

    /// Fetches the driver's node information and capabilities.
    mutating func introduce() async throws(VolumeError) -> DriverIdentity {
        let info: DriverNodeInfo = try read(try await call("NodeGetInfo"))
        let entries: RepeatedMessage<DriverAbilityEntry> = try read(try await call("NodeGetCapabilities"))
        abilities = Set(entries.values.compactMap { DriverAbility(rawValue: $0.number) })
        guard !info.id.isEmpty else { throw VolumeError("driver \(name) names no id for this node") }
        return DriverIdentity(name: name, nodeID: info.id, volumesMax: info.volumesMax, topology: info.topology)
    }

    /// Stages a volume at `path`, which prepares it once for all pods on the node.
    func stage(
        _ volume: DriverVolume, at path: String, _ context: [String: String], secrets: [String: String], group: Int64?
    ) async throws(VolumeError) {
        _ = try await call("NodeStageVolume") {
            $0.string(1, volume.handle)
            $0.stringMap(2, context)
            $0.string(3, path)
            $0.message(4) { volume.use.write(&$0, group: group, abilities) }
            $0.stringMap(5, secrets)
            $0.stringMap(6, volume.attributes)
        }
    }

    func unstage(_ handle: String, from path: String) async throws(VolumeError) -> Release {
        try await release("NodeUnstageVolume", handle, path)
    }

    /// Publishes a volume for one pod at `target`, which the driver creates. `staging` is nil if the volume is not
    /// staged.
    func publish(
        _ volume: DriverVolume, at target: String, staging: String?, _ context: [String: String],
        attributes: [String: String], secrets: [String: String], group: Int64?
    ) async throws(VolumeError) {
        _ = try await call("NodePublishVolume") {
            $0.string(1, volume.handle)
            $0.stringMap(2, context)
            $0.string(3, staging ?? "")
            $0.string(4, target)
            $0.message(5) { volume.use.write(&$0, group: group, abilities) }
            $0.bool(6, volume.isReadOnly)
            $0.stringMap(7, secrets)
            $0.stringMap(8, attributes)
        }
    }

    func unpublish(_ handle: String, from target: String) async throws(VolumeError) -> Release {
        try await release("NodeUnpublishVolume", handle, target)
    }

    /// Expands the file system after the underlying volume has been resized.
    func expand(
        _ volume: DriverVolume, at target: String, staging: String?, bytes: Int64, secrets: [String: String]
    ) async throws(VolumeError) {
        _ = try await call("NodeExpandVolume") {
            $0.string(1, volume.handle)
            $0.string(2, target)
            $0.message(3) { $0.int64(1, bytes) }
            $0.string(4, staging ?? "")
            $0.message(5) { volume.use.write(&$0, group: nil, abilities) }
            $0.stringMap(6, secrets)
        }
    }
}
