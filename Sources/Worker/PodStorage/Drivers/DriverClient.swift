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
    /// The driver's node capabilities; empty until `fetchIdentity` has run.
    private(set) var capabilities: Set<DriverCapability> = []

    init(name: String, socket: String, group: any EventLoopGroup) {
        self.name = name
        channel = GRPCChannel(target: .unix(path: socket), group: group)
    }

    func close() async { await channel.close() }

    /// Calls a method of CSI's `Node` service. `build` writes the request's fields, by their numbers in `csi.proto`.
    private func call(
        _ method: String, _ build: (inout ProtobufWriter) -> Void = { _ in }
    ) async throws(VolumeError) -> [UInt8] {
        var request = ProtobufWriter()
        build(&request)
        do throws(GRPCStatus) {
            return try await channel.unary("/csi.v1.Node/\(method)", request.bytes, timeout: Self.timeout)
        } catch { throw Self.volumeError(error) }
    }

    private static func volumeError(_ status: GRPCStatus) -> VolumeError {
        var error = VolumeError(RuntimeError(code: status.code.rawValue, message: status.message).rpcDescription)
        error.code = status.code
        return error
    }

    /// The result of `NodeUnpublishVolume` or `NodeUnstageVolume`.
    enum ReleaseResult {
        case done
        /// NOT_FOUND: the driver has deleted or forgotten the volume, and may have left it mounted.
        case unknownVolume
    }

    private func release(_ method: String, _ handle: String, _ path: String) async throws(VolumeError) -> ReleaseResult
    {
        var request = ProtobufWriter()
        request.string(1, handle)
        request.string(2, path)
        do throws(GRPCStatus) {
            _ = try await channel.unary("/csi.v1.Node/\(method)", request.bytes, timeout: Self.timeout)
            return .done
        } catch {
            guard error.code == .notFound else { throw Self.volumeError(error) }
            return .unknownVolume
        }
    }

    private func decode<Message: ProtobufMessage>(_ bytes: [UInt8]) throws(VolumeError) -> Message {
        do { return try Message(proto: bytes) } catch {
            throw VolumeError("invalid response from driver \(name): \(error.message)")
        }
    }

    /// Fetches the driver's node information and capabilities.
    mutating func fetchIdentity() async throws(VolumeError) -> DriverIdentity {
        let info: DriverNodeInfo = try decode(try await call("NodeGetInfo"))
        let entries: RepeatedMessage<DriverCapabilityEntry> = try decode(try await call("NodeGetCapabilities"))
        capabilities = Set(entries.values.compactMap { DriverCapability(rawValue: $0.number) })
        guard !info.id.isEmpty else { throw VolumeError("driver \(name) returned an empty node ID") }
        return DriverIdentity(name: name, nodeID: info.id, volumesMax: info.volumesMax, topology: info.topology)
    }

    /// Stages a volume at `path`, which prepares it once for all pods on the node. `context` is the publish context
    /// from the VolumeAttachment. `group` is the pod's `fsGroup`, for drivers that apply it themselves.
    func stage(
        _ volume: DriverVolume, at path: String, _ context: [String: String], secrets: [String: String], group: Int64?
    ) async throws(VolumeError) {
        _ = try await call("NodeStageVolume") {
            $0.string(1, volume.handle)
            $0.stringMap(2, context)
            $0.string(3, path)
            $0.message(4) { volume.capability.write(&$0, group: group, capabilities) }
            $0.stringMap(5, secrets)
            $0.stringMap(6, volume.attributes)
        }
    }

    func unstage(_ handle: String, from path: String) async throws(VolumeError) -> ReleaseResult {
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
            $0.message(5) { volume.capability.write(&$0, group: group, capabilities) }
            $0.bool(6, volume.isReadOnly)
            $0.stringMap(7, secrets)
            $0.stringMap(8, attributes)
        }
    }

    func unpublish(_ handle: String, from target: String) async throws(VolumeError) -> ReleaseResult {
        try await release("NodeUnpublishVolume", handle, target)
    }

    /// Expands the file system after the underlying volume has been resized. `target` and `staging` are as for
    /// `publish`, and `bytes` is the new size.
    func expand(
        _ volume: DriverVolume, at target: String, staging: String?, bytes: Int64, secrets: [String: String]
    ) async throws(VolumeError) {
        _ = try await call("NodeExpandVolume") {
            $0.string(1, volume.handle)
            $0.string(2, target)
            $0.message(3) { $0.int64(1, bytes) }
            $0.string(4, staging ?? "")
            $0.message(5) { volume.capability.write(&$0, group: nil, capabilities) }
            $0.stringMap(6, secrets)
        }
    }
}
