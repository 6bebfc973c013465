// The process that envtest starts as etcd. The store runs inside the API server, so this only tells that server the
// folder which envtest made for etcd. The objects then outlive a restart of the server, and envtest removes them.
import Logging
import NIOCore
import NetHTTP

package struct StoreKeeper: HTTPService {
    private static let path: String = "/tern/data-dir"
    private let endpoint: HTTPEndpoint
    private let directory: String

    /// Reads etcd's flags.
    package init(_ words: [String]) throws(EnvtestError) {
        var flags = try GoFlags(words)
        endpoint = try Self.endpoint(try flags.require("listen-client-urls"))
        directory = try flags.require("data-dir")
    }

    static func endpoint(_ url: String) throws(EnvtestError) -> HTTPEndpoint {
        guard !url.contains(","), let endpoint = HTTPEndpoint.parse(url: url)?.endpoint, !endpoint.isSecure else {
            throw EnvtestError("the address of etcd must be one http URL, not '\(url)'")
        }
        return endpoint
    }

    package func listen(group: any EventLoopGroup, logger: Logger) async throws -> HTTPServer {
        let server = HTTPServer(
            configuration: HTTPServerConfiguration(host: endpoint.host, port: endpoint.port), service: self,
            group: group, logger: logger)
        _ = try await server.start()
        return server
    }

    package func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        let (status, text): (Int, String) =
            switch request.path {
            case "/health": (200, #"{"health":"true"}"#)
            case Self.path: (200, directory)
            default: (501, "the etcd of 'tern test assets' serves no data: use the Kubernetes API\n")
            }
        response.send(status: status, headers: [("content-type", "text/plain")], body: ByteBuffer(string: text))
    }

    /// Asks a running keeper for its folder.
    package static func directory(at endpoint: HTTPEndpoint, group: any EventLoopGroup) async throws -> String {
        let client = HTTPClient(configuration: HTTPClientConfiguration(), group: group)
        defer { Task { await client.shutdown() } }
        do {
            let answer = try await client.send(HTTPClientRequest(method: "GET", endpoint: endpoint, target: path))
            guard answer.status == 200 else { throw EnvtestError("status \(answer.status)") }
            return String(buffer: answer.body)
        } catch {
            throw EnvtestError("the etcd of 'tern test assets' does not answer at \(endpoint.authority): \(error)")
        }
    }
}
