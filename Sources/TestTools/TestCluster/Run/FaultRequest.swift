// Both ends of `tern fault` inside a test: a request with the fault's name, whose response has a line for each event.
import API
import ChaosCore
import NIOCore
import NIOPosix
import NetHTTP
import NetPKI
import System

package enum FaultNews: Equatable, Sendable {
    case struck(String)
    case ended
    case failed(String)

    fileprivate var tree: JSON {
        switch self {
        case .struck(let title): ["struck": .string(title)]
        case .ended: [:]
        case .failed(let reason): ["failed": .string(reason)]
        }
    }

    fileprivate init(_ tree: JSON) {
        self = tree["struck"]?.string.map(Self.struck) ?? tree["failed"]?.string.map(Self.failed) ?? .ended
    }
}

package struct FaultRequest: HTTPService {
    let striker: Striker
    let targets: FaultTargets

    package func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        guard request.clientCertificate?.organizations.contains("system:masters") == true else {
            return response.refuse(Status.unauthorized())
        }
        response.sendHead(status: 200, headers: [])
        Task {
            func tell(_ news: FaultNews) { response.write(ByteBuffer(string: news.tree.text + "\n")) }
            do {
                let fault = try targets.fault(String(buffer: request.body))
                if case .api(_, _?) = fault.kind { throw TestObstacle("only --faults takes the number of a write") }
                for await news in striker.start(fault) { tell(news) }
            } catch { tell(.failed("\(error)")) }
            response.end()
        }
    }

    /// Returns when the fault has ended, or once it acts if `struck` returns false.
    package static func send(
        _ fault: String, to directory: TestDirectory, tls: ClientTLS, struck: (String) -> Bool
    ) async throws {
        let http = HTTPClient(
            configuration: HTTPClientConfiguration(tls: tls), group: MultiThreadedEventLoopGroup.singleton)
        defer { withExtendedLifetime(http) {} }
        let url = "https://127.0.0.1:\(try Files.text(directory.controlPortFile))/"
        let stream = try await http.stream(HTTPClientRequest(method: "POST", url: url, body: ByteBuffer(string: fault)))
        guard stream.status == 200 else { throw TestObstacle("the test answers \(stream.status)") }
        var frames = WatchFrames(.json)
        for try await chunk in stream.body {
            for line in String(buffer: frames.take(chunk) ?? ByteBuffer()).split(separator: "\n") {
                switch FaultNews(try JSON.parse(String(line))) {
                case .struck(let title): if !struck(title) { return }
                case .ended: return
                case .failed(let reason): throw TestObstacle(reason)
                }
            }
        }
        throw TestObstacle("the test has ended before the fault")
    }
}
