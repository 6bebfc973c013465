// The kubelet's unauthenticated health endpoint, `/healthz` on 127.0.0.1:10248, as on every Kubernetes node.
import Logging
import NIOCore
import NetHTTP
import Pods
import System

struct HealthPort: Sendable {
    let port: Int
    /// When the kubelet last polled all pods; nil before the first time.
    let polledAt: @Sendable () -> Nanoseconds?

    /// Starts the health server. If the port is in use, logs that and returns nil; the kubelet runs without it.
    func start(group: any EventLoopGroup, logger: Logger) async -> HTTPServer? {
        let service = HTTPClosureService { request, response in
            guard request.path == "/healthz" else { return response.plain(404, "404 page not found\n") }
            let silence = polledAt().map { Clock.steady() &- $0 } ?? 0
            guard silence <= RuntimeHealth.pollSilenceMax else {
                return response.plain(500, "the pods were last seen \(silence / .second) s ago\n")
            }
            response.plain(200, "ok")
        }
        let server = HTTPServer(
            configuration: HTTPServerConfiguration(host: "127.0.0.1", port: port), service: service, group: group,
            logger: logger)
        do {
            _ = try await server.start()
            return server
        } catch {
            logger.error("failed to start the kubelet's health server on 127.0.0.1:\(port): \(error)")
            return nil
        }
    }
}
