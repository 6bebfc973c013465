// Calls the two URLs of the settings. It follows no redirect. A failure names only the URL's origin, because the rest
// may be a password, and a receiver's answer may repeat it.
import API
import Access
import Health
import Logging
import NIOCore
import NetHTTP
import NetPKI
import Operations

struct NoticeClient: Sendable {
    private static let answerTimeMax: TimeAmount = .seconds(10)
    /// healthchecks.io answers a call that it has not counted with the status 200 and one of these bodies.
    private static let refusals: [(body: String, words: String)] = [
        ("OK (not found)", "knows no check with this URL"),
        ("OK (rate limited)", "gets too many calls to count this one")
    ]
    private static let bodyBytesMax: Int = 32

    let settings: NoticeSettings
    private let proxy: OutboundProxy
    private let http: HTTPClient

    init(_ settings: NoticeSettings, proxy: OutboundProxy, group: any EventLoopGroup, logger: Logger) throws {
        (self.settings, self.proxy) = (settings, proxy)
        let isSecure: Bool = [settings.url, settings.aliveURL].contains { $0?.origin.hasPrefix("https") == true }
        let tls: ClientTLS? = isSecure ? try ClientTLS(trustRootsPEM: nil) : nil
        http = HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: group, logger: logger)
    }

    /// Returns why the receiver has not taken the message; nil if it has, or if there is none.
    func send(_ notice: Notice) async -> String? {
        guard let url = settings.url else { return nil }
        let (headers, body): ([(String, String)], [UInt8]) = notice.request(as: settings.format)
        return await call("POST", url, headers, body)
    }

    /// Gives the sign of life, and returns a failure as `send` does.
    func callAlive() async -> String? {
        guard let url = settings.aliveURL else { return nil }
        return await call("GET", url, [], [])
    }

    func shutdown() async { await http.shutdown() }

    private func call(
        _ method: String, _ url: NoticeURL, _ headers: [(String, String)], _ body: [UInt8]
    ) async -> String? {
        guard let (endpoint, target) = HTTPEndpoint.parse(url: url.origin + url.target) else {
            return "\(url.origin) is no address"
        }
        var request = HTTPClientRequest(
            method: method, endpoint: proxy.route(endpoint), target: target, headers: headers,
            body: ByteBuffer(bytes: body), timeout: Self.answerTimeMax)
        if let encoded = url.login {
            guard let login = percentDecode(encoded[...], plusIsSpace: false) else {
                return "the login for \(url.origin) has a % that must be written as %25"
            }
            let pair: String = login.contains(":") ? login : login + ":"
            request.headers.append(("authorization", "Basic " + Base64.encode(pair.utf8)))
        }
        do {
            let response: HTTPClientStream = try await http.stream(request)
            guard (200..<300).contains(response.status) else {
                return "\(url.origin) answers with the status \(response.status)"
            }
            guard method == "GET" else { return nil }
            let start: [UInt8] = await Self.start(of: response.body)
            return Self.refusals.first { start.starts(with: $0.body.utf8) }.map { "\(url.origin) \($0.words)" }
        } catch { return "\(url.origin): \(error)" }
    }

    /// The first bytes, as far as they arrive in time. The status stands also if the body breaks off.
    private static func start(of body: HTTPBodyStream) async -> [UInt8] {
        let reading = Task { () -> [UInt8] in
            var bytes: [UInt8] = []
            do throws(HTTPClientError) {
                while bytes.count < bodyBytesMax, let chunk = try await body.next() {
                    bytes += chunk.readableBytesView.prefix(bodyBytesMax)
                }
            } catch { return bytes }
            return bytes
        }
        let limit = Task {
            try await Task.sleep(for: .nanoseconds(answerTimeMax.nanoseconds))
            reading.cancel()
        }
        defer { limit.cancel() }
        return await reading.value
    }
}
