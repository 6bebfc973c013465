// Serves metrics and health on the ports where monitoring expects kube-controller-manager and kube-scheduler, although
// both run inside the master. Authorization is the same as on the API port. An optional third port serves the store's
// metrics to anybody, as etcd's does. If a port is in use, the master logs that and continues without it.
import APIServer
import Logging
import MasterSetup
import NIOCore
import NetHTTP
import NetPKI

/// The monitoring port of one component: kube-controller-manager, kube-scheduler or etcd.
package struct ComponentPort: Sendable {
    package let name: String
    let port: Int
    /// The name prefixes of the component's own metrics.
    let metricPrefixes: [String]
    /// Whether the port has neither TLS nor credentials.
    var isOpen: Bool = false
    /// The name prefixes of the metrics that all ports expose.
    private static let commonMetricPrefixes = ["process_", "rest_client_", "kubernetes_build_info"]

    /// The components whose port is enabled.
    package static func all(_ configuration: MasterConfiguration) -> [ComponentPort] {
        let all = [
            ComponentPort(
                name: "kube-controller-manager", port: configuration.controllerManagerPort,
                metricPrefixes: ["workqueue_", "job_controller_", "cronjob_controller_", "ttl_after_finished_"]),
            ComponentPort(name: "kube-scheduler", port: configuration.schedulerPort, metricPrefixes: ["scheduler_"]),
            ComponentPort(
                name: "etcd", port: configuration.storeMetricsPort, metricPrefixes: ["etcd_", "grpc_server_"],
                isOpen: true)
        ]
        return all.filter { $0.port != 0 }
    }

    /// Whether a metric belongs on this port's `/metrics`.
    func exposes(_ metric: String) -> Bool {
        (metricPrefixes + Self.commonMetricPrefixes).contains { metric.hasPrefix($0) }
    }
}

/// Serves the health and metrics endpoints on a component's port.
package struct ComponentService: HTTPService {
    private static let healthPaths: Set<String> = ["/healthz", "/livez", "/readyz"]
    package let component: ComponentPort
    let server: APIServer
    package let metrics: MetricsRegistry
    /// Whether the masters have a leader. The component runs on the leader, so this is its `leaderElection` check.
    let hasLeader: @Sendable () -> Bool
    /// The results of health checks, as the metrics of `/metrics/slis`.
    private let health = HealthResults()

    package init(
        _ component: ComponentPort, _ server: APIServer, _ metrics: MetricsRegistry,
        hasLeader: @escaping @Sendable () -> Bool
    ) {
        (self.component, self.server, self.metrics, self.hasLeader) = (component, server, metrics, hasLeader)
    }

    package func admit(
        _ head: HTTPRequest, on eventLoop: any EventLoop, _ decide: @escaping @Sendable (HTTPAdmission) -> Void
    ) {
        if component.isOpen { return decide(.admitted(party: head.remoteHost)) }
        server.admit(head, on: eventLoop, decide)
    }

    package func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) {
        if component.isOpen {
            return request.path == "/metrics" ? sendMetrics(response) : Self.send(response, 404, "404 page not found\n")
        }
        // As in Kubernetes, health endpoints need no credentials.
        if Self.healthPaths.contains(request.path) { return Self.send(response, 200, "ok") }
        server.permit(request, response) {
            switch request.path {
            case "/metrics": sendMetrics(response)
            case "/metrics/slis":
                health.record("leaderElection", of: "healthz", isGood: hasLeader())
                Self.send(response, 200, health.registry.render(), MetricsRegistry.contentType)
            default: Self.send(response, 404, "404 page not found\n")
            }
        }
    }

    private func sendMetrics(_ response: HTTPResponseWriter) {
        metrics.renderInBackground(
            where: { component.exposes($0) }, then: { Self.send(response, 200, $0, MetricsRegistry.contentType) })
    }

    private static func send(
        _ response: HTTPResponseWriter, _ status: Int, _ text: String, _ type: String = "text/plain; charset=utf-8"
    ) {
        response.send(status: status, headers: [("content-type", type)], body: ByteBuffer(string: text))
    }
}

extension ComponentPort {
    /// Starts a server on the component's port. Logs a warning and returns nil if it cannot listen there.
    package static func serve(
        _ service: ComponentService, host: String, _ tls: ServerTLS, _ group: any EventLoopGroup, _ logger: Logger
    ) async -> HTTPServer? {
        let component = service.component
        var settings = HTTPServerConfiguration(host: host, port: component.port, tls: component.isOpen ? nil : tls)
        settings.errorResponder = APIServer.answer(to:)
        let http = HTTPServer(configuration: settings, service: service, group: group, logger: logger)
        do throws(HTTPServerStartError) { _ = try await http.start() } catch {
            logger.warning("monitoring cannot reach \(component.name): \(error)")
            return nil
        }
        return http
    }
}
