// The audit webhook backend: posts batches of events as an `audit.k8s.io/v1` EventList. Any failed attempt is retried,
// and after `attemptsMax` attempts the events are dropped. It has no buffer of its own; `AuditSender` limits the
// batches in flight.
import API
import NIOCore
import NetHTTP

struct AuditWebhook: Sendable {
    static let attemptsMax = 5
    /// The maximum number of batches that are sent concurrently.
    static let requestsMax = 16
    private static let answerTime = TimeAmount.seconds(30)
    /// The size limit of the webhook's response, whose content is ignored.
    private static let answerBytesMax = 1 << 20

    private let settings: AuditWebhookSettings
    private let http: HTTPClient

    init(_ settings: AuditWebhookSettings, group: any EventLoopGroup) {
        self.settings = settings
        var client = HTTPClientConfiguration(tls: settings.tls)
        client.userAgent = "kube-apiserver-audit"
        client.bearerToken = settings.bearerToken
        client.responseBytesMax = Self.answerBytesMax
        http = HTTPClient(configuration: client, group: group)
    }

    /// Sends serialized events, with retries. Returns the last error if it gives up, and nil on success.
    func post(_ events: [[UInt8]]) async -> String? {
        let body = Self.list(events)
        var pause = settings.backoffSeconds
        var problem = ""
        for attempt in 1...Self.attemptsMax {
            guard let found = await send(body) else { return nil }
            problem = found
            if attempt == Self.attemptsMax { break }
            do { try await Task.sleep(for: .seconds(pause * .random(in: 1...1.2))) } catch { break }
            pause *= 1.5
        }
        return problem
    }

    private func send(_ body: ByteBuffer) async -> String? {
        let request = HTTPClientRequest(
            method: "POST", endpoint: settings.endpoint, target: settings.target,
            headers: [("content-type", "application/json"), ("accept", "application/json, */*")], body: body,
            timeout: Self.answerTime)
        do {
            let answer = try await http.send(request)
            return (200..<300).contains(answer.status) ? nil : "the webhook answers \(answer.status)"
        } catch {
            return "\(error)"
        }
    }

    static func list(_ events: [[UInt8]]) -> ByteBuffer {
        var body = ByteBuffer()
        body.reserveCapacity(events.reduce(100) { $0 + $1.count + 1 })
        body.writeStaticString(#"{"kind":"EventList","apiVersion":"audit.k8s.io/v1","metadata":{},"items":["#)
        for (place, event) in events.enumerated() {
            if place > 0 { body.writeStaticString(",") }
            body.writeBytes(event)
        }
        body.writeStaticString("]}")
        return body
    }
}
