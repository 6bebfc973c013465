// The gRPC client of one KMS v2 plugin, over its Unix socket. Each call has the configured timeout. The field numbers
// are those of `k8s.io/kms/apis/v2/api.proto`.
import NIOCore
import NetGRPC
import Objects
import Protobuf

struct KMSClient: Sendable {
    struct Status: Sendable {
        var version = ""
        var healthz = ""
        var keyID = ""
    }
    private let channel: GRPCChannel
    private let timeout: TimeAmount

    init(_ plugin: EncryptionConfiguration.Plugin, group: any EventLoopGroup) {
        channel = GRPCChannel(target: .unix(path: plugin.socket), group: group)
        timeout = .milliseconds(plugin.timeoutMilliseconds)
    }

    func close() async { await channel.close() }

    private func call(_ method: String, _ request: ProtobufWriter) async throws(EncryptionError) -> ProtobufReader {
        do throws(GRPCStatus) {
            let path = "/v2.KeyManagementService/\(method)"
            return ProtobufReader(try await channel.unary(path, request.bytes, timeout: timeout))
        } catch { throw EncryptionError("rpc error: code = \(error.code) desc = \(error.message)") }
    }

    private func forEachField(
        _ reader: ProtobufReader, _ field: (inout ProtobufReader) throws(ProtobufError) -> Void
    ) throws(EncryptionError) {
        var reader = reader
        do throws(ProtobufError) { while try reader.next() { try field(&reader) } } catch {
            throw EncryptionError("the plugin's answer is malformed: \(error)")
        }
    }

    func status() async throws(EncryptionError) -> Status {
        var status = Status()
        try forEachField(try await call("Status", ProtobufWriter())) { (response) throws(ProtobufError) in
            switch response.field {
            case 1: status.version = try response.string()
            case 2: status.healthz = try response.string()
            case 3: status.keyID = try response.string()
            default: break
            }
        }
        return status
    }

    /// Has the plugin encrypt a new data key. `uid` identifies the request in the plugin's log.
    func encrypt(_ seed: [UInt8], uid: String) async throws(EncryptionError) -> WrappedKey {
        var request = ProtobufWriter(), key = WrappedKey()
        request.byteArray(1, seed)
        request.string(2, uid)
        try forEachField(try await call("Encrypt", request)) { (response) throws(ProtobufError) in
            switch response.field {
            case 1: key.source = try response.byteArray()
            case 2: key.keyID = try response.string()
            case 3: try response.readAnnotation(into: &key.annotations)
            default: break
            }
        }
        try key.validate()
        return key
    }

    func decrypt(_ key: WrappedKey, uid: String) async throws(EncryptionError) -> [UInt8] {
        var request = ProtobufWriter(), plaintext: [UInt8] = []
        request.byteArray(1, key.source)
        request.string(2, uid)
        request.string(3, key.keyID)
        request.annotations(4, key.annotations)
        try forEachField(try await call("Decrypt", request)) { (response) throws(ProtobufError) in
            if response.field == 1 { plaintext = try response.byteArray() }
        }
        return plaintext
    }
}
