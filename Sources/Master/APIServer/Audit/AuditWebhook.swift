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
    private static let responseTimeout = TimeAmount.seconds(30)
    /// The size limit of the webhook's response, whose content is ignored.
    private static let responseBytesMax = 1 << 20

    private let settings: AuditWebhookSettings
    private let http: HTTPClient

    init(_ settings: AuditWebhookSettings, group: any EventLoopGroup) {
        self.settings = settings
        var client = HTTPClientConfiguration(tls: settings.tls)
        client.userAgent = "kube-apiserver-audit"
        client.bearerToken = settings.bearerToken
        client.responseBytesMax = Self.responseBytesMax
        http = HTTPClient(configuration: client, group: group)
    }

    /// Sends serialized events, with retries. Returns the last error if it gives up, and nil on success.
    func post(_ events: [[UInt8]]) async -> String? {
        let body = Self.eventList(events)
        var backoff = settings.backoffSeconds
        var lastFailure = ""
        for attempt in 1...Self.attemptsMax {
            guard let failure = await send(body) else { return nil }
            lastFailure = failure
            if attempt == Self.attemptsMax { break }
            do { try await Task.sleep(for: .seconds(backoff * .random(in: 1...1.2))) } catch { break }
            backoff *= 1.5
        }
        return lastFailure
    }

    /// Makes one attempt. Returns its error, and nil on success.
    private func send(_ body: ByteBuffer) async -> String? {
        let request = HTTPClientRequest(
            method: "POST", endpoint: settings.endpoint, target: settings.target,
            headers: [("content-type", "application/json"), ("accept", "application/json, */*")], body: body,
            timeout: Self.responseTimeout)
        do {
            let response = try await http.send(request)
            return (200..<300).contains(response.status) ? nil : "the webhook responded with status \(response.status)"
        } catch {
            return "\(error)"
        }
    }

    static func eventList(_ events: [[UInt8]]) -> ByteBuffer {
        var body = ByteBuffer()
        body.reserveCapacity(events.reduce(100) { $0 + $1.count + 1 })
        body.writeStaticString(#"{"kind":"EventList","apiVersion":"audit.k8s.io/v1","metadata":{},"items":["#)
        for (index, event) in events.enumerated() {
            if index > 0 { body.writeStaticString(",") }
            body.writeBytes(event)
        }
        body.writeStaticString("]}")
        return body
    }
}
