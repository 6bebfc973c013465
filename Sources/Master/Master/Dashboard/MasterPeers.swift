// Queries the other masters, for example for their status or the pod writes that they handled. The queries run
// concurrently with a one-second timeout; a master that does not respond is left out.
import API
import KVReplica
import Logging
import NIOCore
import NetHTTP
import NetPKI

struct MasterPeers: Sendable {
    private static let timeout = TimeAmount.seconds(1)

    private let replica: Replica
    private let http: HTTPClient
    private let port: Int
    private let logger: Logger

    init(
        _ replica: Replica, _ configuration: MasterConfiguration, _ identity: ClusterIdentity,
        group: any EventLoopGroup, logger: Logger
    ) throws {
        self.replica = replica
        self.logger = logger
        port = configuration.apiPort
        let certificate = try identity.masterCertificate()
        let tls = try ClientTLS(
            trustRootsPEM: identity.clusterCA.certificatePEM, identity: try TLSIdentity(certificate))
        http = HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: group, logger: logger)
    }

    /// The members with an API of their own, this master included.
    var members: [ReplicaMember] { replica.status.members.filter { !$0.isWitness } }

    /// Sends a GET for `target` to every other master, and returns the responses by master name.
    func query(_ target: String) async -> [String: JSON] {
        let others = members.filter { $0.id != replica.configuration.id }
        return await withTaskGroup(of: (String, JSON?).self) { group in
            for member in others { group.addTask { (member.name, await query(member, target)) } }
            var responses: [String: JSON] = [:]
            for await (name, response) in group { responses[name] = response }
            return responses
        }
    }

    private func query(_ member: ReplicaMember, _ target: String) async -> JSON? {
        let endpoint = HTTPEndpoint(host: member.host, port: port, isSecure: true)
        do {
            let response = try await http.send(
                HTTPClientRequest(method: "GET", endpoint: endpoint, target: target, timeout: Self.timeout))
            return response.status == 200 ? try JSON.parse(Array(response.body.readableBytesView)) : nil
        } catch {
            logger.debug("a master does not answer", metadata: ["name": "\(member.name)", "error": "\(error)"])
            return nil
        }
    }

    func shutdown() async { await http.shutdown() }
}
