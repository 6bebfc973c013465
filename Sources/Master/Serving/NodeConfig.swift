// Tells a joining node the flags that `tern config` keeps for it. It must never give out those of a master or of
// another node, because their files may be credentials.
import API
import KVCore
import KVReplica
import NetHTTP
import NetPKI
import Operations

package struct NodeConfig: Sendable {
    private static let prefix: String = "system:node:"

    private let node: String

    /// nil unless a node asks for its flags.
    package init?(_ request: HTTPRequest) {
        guard request.method == "GET", request.path == ClusterConfig.nodePath, let sender = request.clientCertificate,
            sender.isUser, sender.organizations.contains("system:nodes"), sender.commonName.hasPrefix(Self.prefix)
        else { return nil }
        node = String(sender.commonName.dropFirst(Self.prefix.count))
    }

    package func answer(_ replica: Replica, _ client: any ObjectClient) async -> (code: Int, body: JSON) {
        do {
            // This read is confirmed by the leader, so the view after it is current.
            let key: SettingsKey? = try await SettingsKey.find(through: client)
            guard let record = replica.view().get(Key(ClusterConfig.key)) else { return (200, MachineConfig().tree) }
            guard let key else { throw SettingsKey.lost }
            return (200, try ClusterConfig(try JSON.parse(record.value), key).config(of: .worker, node).tree)
        } catch { return (503, Status.serviceUnavailable("\(error)").status) }
    }
}
