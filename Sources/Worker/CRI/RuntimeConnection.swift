// The transport for `RuntimeClient`: one gRPC connection to the runtime's socket, which is re-established when it is
// lost. It must never retry a call, because the runtime may already have executed it.
import NIOCore
import NetGRPC

extension RuntimeClient {
    /// Creates a client for an endpoint such as `unix:///run/containerd/containerd.sock`, or a plain path. It connects
    /// on the first call. Every call names the containerd namespace `k8s.io`, which containerd's own services require
    /// and CRI ignores.
    package static func connect(
        endpoint: String, group: any EventLoopGroup
    ) -> (
        client: RuntimeClient, channel: GRPCChannel
    ) {
        var configuration = GRPCChannelConfiguration()
        configuration.messageBytesMax = 64 << 20
        let channel = GRPCChannel(target: .unix(path: socketPath(endpoint)), configuration: configuration, group: group)
        // The closure makes one call: `path` names the gRPC method, and `seconds` is the timeout.
        let client = RuntimeClient { path, request, seconds throws(RuntimeError) in
            do throws(GRPCStatus) {
                return try await channel.unary(
                    path, request, metadata: [("containerd-namespace", "k8s.io")], timeout: .seconds(seconds))
            } catch {
                throw RuntimeError(code: error.code.rawValue, message: error.message)
            }
        }
        return (client, channel)
    }

    static func socketPath(_ endpoint: String) -> String {
        let prefix = "unix://"
        return endpoint.hasPrefix(prefix) ? String(endpoint.dropFirst(prefix.count)) : endpoint
    }
}
