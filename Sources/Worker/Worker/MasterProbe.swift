// The balancer's health check of a master. It sends a real request over a persistent connection, because a frozen
// master still accepts connections. The check must never exceed its timeout.
import API
import NIOCore
import NetBalancer
import NetHTTP
import NetPKI

/// A master is healthy if `/livez` answers in time, and cut off if the response says that it has no Raft leader.
/// Requests are sent from the network namespace of the client's event loops.
package struct MasterProbe: Sendable {
    private let client: HTTPClient

    package init(_ client: HTTPClient) { self.client = client }

    package func check(_ backend: Backend, within timeout: TimeAmount) async -> BackendHealth {
        let endpoint = HTTPEndpoint(host: backend.host, port: backend.port, isSecure: true)
        do {
            let request = HTTPClientRequest(method: "GET", endpoint: endpoint, target: "/livez", timeout: timeout)
            let response = try await client.send(request)
            return Self.health(status: response.status) { response.header($0) }
        } catch {
            return .failed
        }
    }

    /// The balancer's probe, which also tells `board` of each answer of a master that has a leader.
    func check(reportingTo board: TrialBoard) -> Balancer.Probe {
        { backend, timeout in
            let health = await check(backend, within: timeout)
            if health == .healthy { board.heardMaster() }
            return health
        }
    }

    /// A master's health according to its response. `header` looks up a response header.
    package static func health(status: Int, header: (String) -> String?) -> BackendHealth {
        // Only 5xx counts as a failure. A healthy master answers with 4xx while its RBAC roles do not exist yet.
        if status >= 500 { return .failed }
        // Masters of earlier versions do not send this header, and count as connected.
        if header(LeaderHeader.name) == LeaderHeader.none { return .cutOff }
        // A master that has not joined its cluster yet answers with Retry-After.
        return header("retry-after") == nil ? .healthy : .failed
    }
}
