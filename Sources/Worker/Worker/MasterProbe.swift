// The balancer's health check of a master: does `/livez` answer, and does the master hear a leader? It keeps one
// connection open to each master. A frozen master still accepts connections, so that only a request shows its state.
// The check must never exceed its time-out.
import API
import NIOCore
import NetBalancer
import NetHTTP
import NetPKI

/// A master is healthy when its `/livez` answers in time, and cut off when it says that it hears no leader. The
/// prober's event loops decide from which network it asks.
package struct MasterProbe: Sendable {
    private let client: HTTPClient

    package init(_ client: HTTPClient) { self.client = client }

    package func check(_ backend: Backend, within timeout: TimeAmount) async -> BackendHealth {
        let endpoint = HTTPEndpoint(host: backend.host, port: backend.port, isSecure: true)
        do {
            let request = HTTPClientRequest(method: "GET", endpoint: endpoint, target: "/livez", timeout: timeout)
            let answer = try await client.send(request)
            return Self.health(status: answer.status) { answer.header($0) }
        } catch {
            return .failed
        }
    }

    /// A master's health according to its response. `header` looks up a response header.
    package static func health(status: Int, header: (String) -> String?) -> BackendHealth {
        // A master that refuses the request, because its RBAC roles do not exist yet, is healthy.
        if status >= 500 { return .failed }
        // Masters of earlier versions say nothing about their leader.
        if header(LeaderHeader.name) == LeaderHeader.none { return .cutOff }
        // One that has not joined its cluster yet answers with Retry-After.
        return header("retry-after") == nil ? .healthy : .failed
    }
}
