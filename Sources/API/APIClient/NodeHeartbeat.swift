// A worker's sign of life. The leading master keeps it in memory only, so it needs neither the log nor a disk
// (decision 0046).
import API
import NIOCore
import NetHTTP

package enum NodeHeartbeat {
    /// POST gives the heartbeat of the parameter `node`, and GET tells the `time` of its last one.
    package static let path: String = "/tern/heartbeat"
}

extension RESTClient {
    /// Returns once the leader has the heartbeat. Masters that take no heartbeats answer 403 or 404.
    package func sendHeartbeat(of node: String) async throws(StatusError) {
        let response: HTTPClientResponse = try await raw("POST", "\(NodeHeartbeat.path)?node=\(node)")
        guard response.status == 204 else {
            throw Status.failure(
                Status.reason(of: response.status), String(buffer: response.body), code: response.status)
        }
    }

    /// When the node last renewed its Lease, by its own clock, and when the leader last got its heartbeat, by the
    /// leader's. Both are seconds since 1970; a time that is not known is left out.
    package func reportTimes(of node: String) async throws(StatusError) -> [Double] {
        let lease: JSON = try await get(.leases, namespace: "kube-node-lease", name: node)
        let response: HTTPClientResponse = try await raw("GET", "\(NodeHeartbeat.path)?node=\(node)")
        var heard: JSON = [:]
        if response.status == 200 {
            do { heard = try JSON.parse(Array(response.body.readableBytesView)) } catch {
                throw Status.internalError("the time of a heartbeat is not valid JSON: \(error.message)")
            }
        }
        return [lease["spec", "renewTime"], heard["time"]].compactMap { $0?.string.flatMap(Timestamp.parse) }
    }
}
