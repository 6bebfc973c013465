// The balancer's health check of a master. It sends a real request over a persistent connection, because a frozen
// master still accepts connections. The check must never exceed its timeout.
import API
import NIOCore
import NetBalancer
import NetHTTP
import NetPKI

/// A master is healthy if `/livez` answers in time, and cut off if the response says that it does not serve.
/// Requests are sent from the network namespace of the client's event loops.
package struct MasterProbe: Sendable {
    /// A body, because HTTP/2 codes a header letter by letter.
    private static let padding: ByteBuffer = ByteBuffer(repeating: UInt8(ascii: " "), count: 1500)

    private let client: HTTPClient

    package init(_ client: HTTPClient) { self.client = client }

    package typealias Answer = (health: BackendHealth, term: UInt64?)

    package func check(_ backend: Backend, within timeout: TimeAmount) async -> BackendHealth {
        await answer(backend, elsewhere: nil, within: timeout).health
    }

    package func answer(_ backend: Backend, elsewhere: UInt64?, within timeout: TimeAmount) async -> Answer {
        await reply(backend, elsewhere: elsewhere, isPadded: false, within: timeout)?.answer ?? (.failed, nil)
    }

    /// Returns nil without a response. `streams` has the ports of this machine's streams at a master that serves its
    /// health check. A padded request fills a packet, and so does its response, because the master repeats the padding.
    package func reply(
        _ backend: Backend, elsewhere: UInt64?, isPadded: Bool, within timeout: TimeAmount
    ) async -> (answer: Answer, streams: Set<Int>?)? {
        let endpoint = HTTPEndpoint(host: backend.host, port: backend.port, isSecure: true)
        do {
            var request = HTTPClientRequest(method: "GET", endpoint: endpoint, target: "/livez", timeout: timeout)
            if let elsewhere { request.headers.append((LeaderHeader.termName, "\(elsewhere)")) }
            if isPadded { request.body = Self.padding }
            let response = try await client.send(request)
            let ports: [Int] = (response.header(LeaderHeader.streamsName) ?? "").split(byte: ",").compactMap { Int($0) }
            let term: UInt64? = response.header(LeaderHeader.termName).flatMap { UInt64($0) }
            let health: BackendHealth = Self.health(status: response.status) { response.header($0) }
            return ((health, term), response.status == 200 ? Set(ports) : nil)
        } catch {
            return nil
        }
    }

    /// A master's health according to its response. `header` looks up a response header.
    package static func health(status: Int, header: (String) -> String?) -> BackendHealth {
        // Only 5xx counts as a failure. A healthy master answers with 4xx while its RBAC roles do not exist yet.
        if status >= 500 { return .failed }
        if header(LeaderHeader.name) == LeaderHeader.none { return .cutOff }
        // A master that has not joined its cluster yet answers with Retry-After.
        return header("retry-after") == nil ? .healthy : .failed
    }
}
