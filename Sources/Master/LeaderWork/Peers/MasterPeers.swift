// Queries the other masters, for example for their status or the pod writes that they handled. The queries run
// concurrently with a one-second timeout; a master that does not respond is left out.
import API
import Glibc
import Health
import Identity
import KVReplica
import Logging
import MasterSetup
import NIOCore
import NIOPosix
import NetHTTP
import NetPKI

package struct MasterPeers: Sendable {
    package static let timeout = TimeAmount.seconds(1)
    /// A master that has stopped at another history answers here with its remedy.
    package static let forkPath: String = "/tern/forked"

    private let replica: Replica
    private let http: HTTPClient
    private let group: any EventLoopGroup
    private let port: Int
    private let logger: Logger

    package init(
        _ replica: Replica, _ configuration: MasterConfiguration, _ identity: ClusterIdentity,
        group: any EventLoopGroup, logger: Logger
    ) throws {
        self.replica = replica
        self.group = group
        self.logger = logger
        port = configuration.apiPort
        let certificate = try identity.masterCertificate()
        let tls = try ClientTLS(
            trustRootsPEM: identity.clusterCA.certificatePEM, identity: try TLSIdentity(certificate))
        http = HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: group, logger: logger)
    }

    /// The members with an API of their own, this master included.
    package var members: [ReplicaMember] { replica.status.members.filter { !$0.isWitness } }

    /// Sends a GET for `target` to every other master, and returns the responses by master name.
    package func query(_ target: String, timeout: TimeAmount = MasterPeers.timeout) async -> [String: JSON] {
        let others = members.filter { $0.id != replica.configuration.id }
        return await withTaskGroup(of: (String, JSON?).self) { group in
            for member in others { group.addTask { (member.name, await query(member, target, timeout)) } }
            return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
    }

    /// Sends a POST to every other master. One that does not answer misses it.
    func tell(_ target: String, _ body: ByteBuffer) async {
        await withDiscardingTaskGroup { group in
            for member in members where member.id != replica.configuration.id {
                group.addTask { _ = await send(member, "POST", target, body, Self.timeout) }
            }
        }
    }

    /// The leader's response; nil if no other master is known to lead, or if it does not respond.
    func askLeader(
        _ method: String, _ target: String, body: ByteBuffer = ByteBuffer(), timeout: TimeAmount = MasterPeers.timeout
    ) async -> HTTPClientResponse? {
        let status: ReplicaStatus = replica.status
        guard let leader = status.members.first(where: { $0.id == status.leader && $0.id != status.id }) else {
            return nil
        }
        return await send(leader, method, target, body, timeout)
    }

    /// The status code with which a master answers a GET; nil if it does not respond.
    func statusCode(of member: ReplicaMember, _ target: String, timeout: TimeAmount) async -> Int? {
        await send(member, "GET", target, ByteBuffer(), timeout)?.status
    }

    /// The term in which each other master serves: `LeaderHeader.noTerm` if it does not or its port is closed, and nil
    /// if it is silent or of a version that names none.
    package func terms(timeout: TimeAmount) async -> [UInt64?] {
        await withTaskGroup(of: UInt64?.self) { group in
            for member in members where member.id != replica.configuration.id {
                let endpoint = HTTPEndpoint(host: member.host, port: port, isSecure: true)
                let request = HTTPClientRequest(method: "GET", endpoint: endpoint, target: "/livez", timeout: timeout)
                group.addTask {
                    do {
                        return try await http.send(request).header(LeaderHeader.termName).flatMap { UInt64($0) }
                    } catch HTTPClientError.connect(_, errno: ECONNREFUSED) {
                        return LeaderHeader.noTerm
                    } catch { return nil }
                }
            }
            return await group.reduce(into: []) { $0.append($1) }
        }
    }

    /// Opens a bare connection to the API port of each of these masters.
    package func ports(of names: Set<String>, timeout: TimeAmount) async -> [String: MasterEvidence.Port] {
        if names.isEmpty { return [:] }
        var endpoints: [String: HTTPEndpoint] = [:]
        for member in members where names.contains(member.name) {
            endpoints[member.name] = HTTPEndpoint(host: member.host, port: port, isSecure: true)
        }
        return await ports(at: endpoints, timeout: timeout)
    }

    /// Opens a bare connection to each of these, and returns the results under the same names.
    package func ports(at endpoints: [String: HTTPEndpoint], timeout: TimeAmount) async -> [String: MasterEvidence.Port]
    {
        if endpoints.isEmpty { return [:] }
        return await withTaskGroup(of: (String, MasterEvidence.Port).self) { tasks in
            for (name, endpoint) in endpoints { tasks.addTask { (name, await connect(to: endpoint, timeout)) } }
            return await tasks.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
    }

    /// The advice of those among these masters that have stopped at another history.
    package func forkRemedies(of names: Set<String>, timeout: TimeAmount) async -> [String: String] {
        if names.isEmpty { return [:] }
        return await withTaskGroup(of: (String, HTTPClientResponse?).self) { tasks in
            for member in members where names.contains(member.name) {
                tasks.addTask { (member.name, await send(member, "GET", Self.forkPath, ByteBuffer(), timeout)) }
            }
            var remedies: [String: String] = [:]
            for await case (let name, let response?) in tasks where response.status == 200 {
                remedies[name] = String(buffer: response.body)
            }
            return remedies
        }
    }

    private func connect(to endpoint: HTTPEndpoint, _ timeout: TimeAmount) async -> MasterEvidence.Port {
        do {
            let bootstrap = ClientBootstrap(group: group).connectTimeout(timeout)
            try await bootstrap.connect(host: endpoint.host, port: endpoint.port).get().close(promise: nil)
            return .open
        } catch {
            let cause: any Error = (error as? NIOConnectionError)?.connectionErrors.first?.error ?? error
            return (cause as? IOError)?.errnoCode == ECONNREFUSED ? .closed : .unreachable
        }
    }

    private func query(_ member: ReplicaMember, _ target: String, _ timeout: TimeAmount) async -> JSON? {
        guard let response = await send(member, "GET", target, ByteBuffer(), timeout), response.status == 200
        else { return nil }
        do { return try JSON.parse(Array(response.body.readableBytesView)) } catch {
            logger.debug("a master's answer is not JSON", metadata: ["name": "\(member.name)", "error": "\(error)"])
            return nil
        }
    }

    private func send(
        _ member: ReplicaMember, _ method: String, _ target: String, _ body: ByteBuffer, _ timeout: TimeAmount
    ) async -> HTTPClientResponse? {
        let endpoint = HTTPEndpoint(host: member.host, port: port, isSecure: true)
        do {
            return try await http.send(
                HTTPClientRequest(method: method, endpoint: endpoint, target: target, body: body, timeout: timeout))
        } catch {
            logger.debug("a master does not answer", metadata: ["name": "\(member.name)", "error": "\(error)"])
            return nil
        }
    }

    package func shutdown() async { await http.shutdown() }
}
