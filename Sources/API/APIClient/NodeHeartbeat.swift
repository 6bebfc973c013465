// A worker's sign of life. The leading master keeps it in memory only, so it needs neither the log nor a disk
// (decision 0046).
import API
import NIOCore
import NetHTTP

package enum NodeHeartbeat {
    /// POST gives the heartbeat of the parameter `node`, and GET tells the `time` of its last one.
    package static let path: String = "/tern/heartbeat"
    /// POST gives the `Silences` of the machines that the parameter `node` no longer reaches.
    package static let silencePath: String = "/tern/heartbeat/silences"
}

/// For how many milliseconds each of some nodes has been silent, as the body of a request.
package struct Silences: Sendable {
    /// A body names at most so many nodes. The others wait for their grace period.
    package static let countMax: Int = 100

    package let milliseconds: [String: Int64]

    package init(_ milliseconds: [String: Int64]) {
        self.milliseconds = Dictionary(
            uniqueKeysWithValues: milliseconds.sorted { $0.key < $1.key }.prefix(Self.countMax).map { ($0, $1) })
    }

    /// nil unless each line has the name of a node and a number.
    package init?(_ body: ByteBuffer) {
        guard body.readableBytes <= Self.countMax * 300 else { return nil }
        var found: [String: Int64] = [:]
        for line in String(buffer: body).split(byte: "\n") {
            let words: [String] = line.split(separator: " ").map(String.init)
            guard words.count == 2, Names.dnsSubdomain(words[0]).isEmpty, let time = UInt32(words[1]) else {
                return nil
            }
            found[words[0]] = Int64(time)
        }
        self.init(found)
    }

    package var body: ByteBuffer {
        ByteBuffer(string: milliseconds.map { "\($0) \(UInt32(clamping: $1))\n" }.sorted().joined())
    }
}

extension RESTClient {
    /// Returns once the leader has the heartbeat. Masters that take no heartbeats answer 403 or 404.
    package func sendHeartbeat(of node: String) async throws(StatusError) {
        try await post("\(NodeHeartbeat.path)?node=\(node)", ByteBuffer())
    }

    /// Returns once the leader knows which machines `node` no longer reaches.
    package func report(_ silences: Silences, from node: String) async throws(StatusError) {
        try await post("\(NodeHeartbeat.silencePath)?node=\(node)", silences.body)
    }

    private func post(_ target: String, _ body: ByteBuffer) async throws(StatusError) {
        let response: HTTPClientResponse = try await raw("POST", target, body: body)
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
            do { heard = try response.json } catch {
                throw Status.internalError("the time of a heartbeat is not valid JSON: \(error.message)")
            }
        }
        return [lease["spec", "renewTime"], heard["time"]].compactMap { $0?.string.flatMap(Timestamp.parse) }
    }
}
