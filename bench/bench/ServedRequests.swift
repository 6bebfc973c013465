// Reads from a master's metrics how many writes and gets it has answered, and how many of them within a second.
// Kubernetes defines its objectives on this measure, which leaves out the time to connect.
import NIOCore

struct ServedRequests {
    private static let series = "apiserver_request_duration_seconds_bucket{"
    private static let verbs = ["POST", "PUT", "PATCH", "DELETE", "GET"].map { "verb=\"\($0)\"" }
    private(set) var all = 0
    private var quick = 0

    var slow: Int { all - quick }

    init() {}

    init(of server: Int, askedBy admin: APIClient) throws {
        let metrics = try admin.ask(.list("/metrics"), server: server).body.readableBytesView
        for bytes in metrics.split(separator: UInt8(ascii: "\n")) where bytes.starts(with: Self.series.utf8) {
            let words = String(decoding: bytes.dropFirst(Self.series.utf8.count), as: UTF8.self).split(separator: "} ")
            guard words.count == 2, let count = Double(words[1]) else {
                throw BenchError.failed("cannot read the metric \(words)")
            }
            let labels = words[0].split(separator: ",").map(String.init)
            guard labels.contains(where: Self.verbs.contains), !labels.contains("resource=\"\"") else { continue }
            if labels.contains("le=\"1\"") { quick += Int(count) }
            if labels.contains("le=\"+Inf\"") { all += Int(count) }
        }
    }

    mutating func add(_ other: ServedRequests, times sign: Int = 1) {
        all += sign * other.all
        quick += sign * other.quick
    }
}
