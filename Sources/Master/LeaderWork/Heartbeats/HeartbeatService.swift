// The paths of heartbeats: one for workers, and those on which masters pass them on and compare their shares. All
// are outside the audit log and the concurrency limits, because a heartbeat must wait for no disk and no other request.
import API
import APIClient
import Access
import Controllers
import NIOCore
import NetHTTP
import NetPKI

package struct HeartbeatService: Sendable {
    /// POST takes the names of nodes, one on each line. GET is as for `NodeHeartbeat.path`. Only the leader answers.
    static let relayPath: String = "/tern/heartbeats"
    /// POST gives a worker's `Silences` to the leader, which does not pass them on again.
    private static let relayedSilencePath: String = "/tern/heartbeats/silences"
    /// POST gives another master the `Silences` of the nodes that the leader finds late.
    private static let latePath: String = "/tern/heartbeats/late"
    private static let nodePrefix: String = "system:node:"

    private let controllers: ControllerGroup
    private let peers: MasterPeers
    private let isInSafeMode: Bool
    private let relay: HeartbeatRelay
    package let rebalancer: Rebalancer

    package init(
        _ controllers: ControllerGroup, _ peers: MasterPeers, _ metrics: MetricsRegistry, isInSafeMode: Bool,
        on loop: UrgentLoop
    ) {
        (self.controllers, self.peers, self.isInSafeMode) = (controllers, peers, isInSafeMode)
        rebalancer = Rebalancer(peers)
        relay = HeartbeatRelay(on: loop, metrics) {
            Self.hear($0, controllers, isInSafeMode: isInSafeMode)
        } forward: { nodes, timeout in
            let body: ByteBuffer = ByteBuffer(string: nodes.joined(separator: "\n"))
            switch await peers.askLeader("POST", Self.relayPath, body: body, timeout: timeout)?.status {
            case 204: return .heard
            case 403, 404: return .notTaken
            default: return .unknown
            }
        }
        controllers.onLateNodes { late in Task { await peers.tell(Self.latePath, Silences(late).body) } }
    }

    /// Whether the client's certificate permits the request: a node's for its own heartbeat, a master's for those
    /// that it passes on. Others need an RBAC rule for `NodeHeartbeat.path`.
    package static func isPermitted(_ request: HTTPRequest) -> Bool {
        guard let client = request.clientCertificate, client.isUser else { return false }
        if [relayPath, relayedSilencePath, latePath, Rebalancer.path].contains(request.path) {
            return client.commonName == Bootstrap.masterName
        }
        guard [NodeHeartbeat.path, NodeHeartbeat.silencePath].contains(request.path), request.method == "POST",
            let node = request.query("node")
        else { return false }
        return client.commonName == nodePrefix + node && client.organizations.contains("system:nodes")
    }

    package func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        if request.path == Rebalancer.path {
            return response.send(
                status: 200, headers: [("content-type", "application/json")],
                body: ByteBuffer(bytes: rebalancer.report.serialized()))
        }
        if [NodeHeartbeat.silencePath, Self.relayedSilencePath, Self.latePath].contains(request.path) {
            return takeSilences(request, response)
        }
        let isRelayed: Bool = request.path == Self.relayPath
        if request.method == "POST", isRelayed {
            let nodes: [String] = String(buffer: request.body).split(byte: "\n").map(String.init)
            return Self.send(Self.hear(nodes, controllers, isInSafeMode: isInSafeMode), response)
        }
        guard let node = request.query("node"), Names.dnsSubdomain(node).isEmpty else {
            return Self.send(400, "the parameter node must be the name of a node", response)
        }
        switch request.method {
        case "POST":
            let headers: [(String, String)] = rebalancer.heartbeatHeaders()
            relay.receive(node) { Self.send($0, response, headers: headers) }
        case "GET": tellTime(of: node, isRelayed: isRelayed, response)
        default: Self.send(405, "only GET and POST are allowed", response)
        }
    }

    private func takeSilences(_ request: HTTPRequest, _ response: HTTPResponseWriter) {
        guard request.method == "POST", let silences = Silences(request.body) else {
            return Self.send(400, "POST lines with the name of a node and its silence in milliseconds", response)
        }
        if request.path == Self.latePath {
            controllers.noteLate(silences.milliseconds)
            return Self.send(.heard, response)
        }
        guard let node = request.query("node"), Names.dnsSubdomain(node).isEmpty else {
            return Self.send(400, "the parameter node must be the name of a node", response)
        }
        guard !isInSafeMode, controllers.watchesNodes else { return Self.send(.notTaken, response) }
        if controllers.isActive {
            controllers.hear(silences.milliseconds, from: node)
            return Self.send(.heard, response)
        }
        guard request.path == NodeHeartbeat.silencePath else { return Self.send(.unknown, response) }
        Task {
            let answer = await peers.askLeader("POST", "\(Self.relayedSilencePath)?node=\(node)", body: silences.body)
            Self.send(answer?.status == 204 ? .heard : .unknown, response)
        }
    }

    /// What the leader knows of a node's heartbeats.
    enum LastHeartbeat: Sendable, Hashable {
        /// In seconds since 1970.
        case at(Double)
        /// None has arrived since it leads, or it takes none.
        case never
        /// No leader has answered.
        case unknown
    }

    func lastHeartbeat(of node: String) async -> LastHeartbeat {
        guard !isInSafeMode, controllers.watchesNodes else { return .never }
        if controllers.isActive { return controllers.heardAt(node).map { .at(Double($0) / 1000) } ?? .never }
        guard let answer = await peers.askLeader("GET", "\(Self.relayPath)?node=\(node)") else { return .unknown }
        guard answer.status == 200 else { return [403, 404].contains(answer.status) ? .never : .unknown }
        do {
            let time = try answer.json["time"]?.string
            return time.flatMap(Timestamp.parse).map { .at($0) } ?? .unknown
        } catch { return .unknown }
    }

    private static func hear(
        _ nodes: [String], _ controllers: ControllerGroup, isInSafeMode: Bool
    ) -> HeartbeatRelay.Outcome {
        guard !isInSafeMode, controllers.watchesNodes else { return .notTaken }
        guard controllers.isActive else { return .unknown }
        controllers.hear(nodes)
        return .heard
    }

    private func tellTime(of node: String, isRelayed: Bool, _ response: HTTPResponseWriter) {
        let headers: [(String, String)] = [("content-type", "application/json")]
        if controllers.isActive {
            guard let time = controllers.heardAt(node) else {
                return Self.send(404, "the leader has had no heartbeat of this node", response)
            }
            let answer: JSON = ["time": .string(Timestamp.microseconds(time))]
            return response.send(status: 200, headers: headers, body: ByteBuffer(bytes: answer.serialized()))
        }
        guard !isRelayed else { return Self.send(.unknown, response) }
        Task {
            guard let answer = await peers.askLeader("GET", "\(Self.relayPath)?node=\(node)") else {
                return Self.send(.unknown, response)
            }
            response.send(status: answer.status, headers: headers, body: answer.body)
        }
    }

    private static func send(
        _ outcome: HeartbeatRelay.Outcome, _ response: HTTPResponseWriter, headers: [(String, String)] = []
    ) {
        switch outcome {
        case .heard: response.send(status: 204, headers: headers, body: ByteBuffer())
        case .notTaken: send(404, "the leader takes no heartbeats: renew the Lease", response)
        case .unknown: send(503, "no leader has answered", response)
        }
    }

    private static func send(_ code: Int, _ message: String, _ response: HTTPResponseWriter) {
        let status: JSON = Status.failure(Status.reason(of: code), message, code: code).status
        response.send(
            status: code, headers: [("content-type", "application/json")], body: ByteBuffer(bytes: status.serialized()))
    }
}
