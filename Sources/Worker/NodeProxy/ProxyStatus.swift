// Serves `/healthz`, `/livez`, `/proxyMode` and `/metrics` on the ports on which kube-proxy does.
import Logging
import NIOCore
import NetHTTP
import NetworkAgents
import NodeSetup

struct ProxyStatus: HTTPService {
    let services: ServiceAgent
    let correspondent: Correspondent
    let servesMetrics: Bool
    let started: Int64 = wallMilliseconds()

    /// If another program proxies Services, the ports stay free for it. A port that is in use is logged and left out.
    static func start(
        _ configuration: WorkerConfiguration, _ services: ServiceAgent, _ correspondent: Correspondent,
        _ group: any EventLoopGroup, _ logger: Logger
    ) async -> [HTTPServer] {
        guard configuration.proxiesServices else { return [] }
        var servers: [HTTPServer] = []
        for (host, port) in [
            (configuration.network.wildcardAddress, configuration.proxyHealthPort),
            (configuration.proxyStatusHost, configuration.proxyStatusPort)
        ] {
            let server = HTTPServer(
                configuration: HTTPServerConfiguration(host: host, port: port),
                service: ProxyStatus(
                    services: services, correspondent: correspondent,
                    servesMetrics: port == configuration.proxyStatusPort),
                group: group, logger: logger)
            do {
                _ = try await server.start()
                servers.append(server)
            } catch { logger.error("proxy: cannot start the health server on \(host):\(port): \(error)") }
        }
        return servers
    }

    func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        func send(_ status: Int, _ type: String, _ body: String, more: [(String, String)] = []) {
            response.send(status: status, headers: [("content-type", type)] + more, body: ByteBuffer(string: body))
        }
        if servesMetrics, request.path == "/metrics" {
            return send(200, MetricsRegistry.contentType, services.metrics.registry.render())
        }
        if request.path == "/proxyMode" { return send(200, "text/plain; charset=utf-8", "nftables") }
        var health = services.health
        // Balancers should leave before the machine is off. kube-proxy does not tell them.
        if correspondent.orders.isStopping { health.isNodeEligible = false }
        guard let (status, body) = health.httpResponse(request.path, at: wallMilliseconds(), started: started) else {
            return send(404, "text/plain; charset=utf-8", "404 page not found\n")
        }
        send(status, "application/json", body, more: [("x-content-type-options", "nosniff")])
    }
}
