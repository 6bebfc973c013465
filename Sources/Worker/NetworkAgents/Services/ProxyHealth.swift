// The proxy's health for load balancers and operators: `/healthz` and `/livez` on one port, and one port for each
// Service with `healthCheckNodePort`. The answers are kube-proxy's, since balancers read them.
import API
import Glibc
import KernelNetwork
import Logging
import NIOCore
import NetHTTP
import ServiceRules
import Synchronization
import System

/// The state behind `/healthz`. Times are milliseconds since 1970.
package struct ProxyHealth: Sendable {
    /// The proxy is unhealthy if a change has been waiting for this long without being applied.
    static let pendingMillisecondsMax: Int64 = 60_000

    /// The time of the last update of the rules; nil before the first.
    var lastUpdated: Int64?
    /// When the oldest change that is not applied yet was seen; nil if there is none.
    var oldestPendingChangeAt: Int64?
    /// False if the node stops or is being deleted, or the cluster autoscaler has marked it for deletion.
    package var isNodeEligible: Bool = true
    /// The cluster's IP families. The response has an entry for each, all with the same status.
    package var families: [IPFamily] = [.v4]

    init() {}

    mutating func recordQueuedChange(at now: Int64) { oldestPendingChangeAt = oldestPendingChangeAt ?? now }

    mutating func recordUpdate(at now: Int64) {
        oldestPendingChangeAt = nil
        lastUpdated = now
    }

    package func isHealthy(at now: Int64) -> Bool {
        guard lastUpdated != nil else { return false }
        guard let oldestPendingChangeAt else { return true }
        return now - oldestPendingChangeAt < Self.pendingMillisecondsMax
    }

    /// Returns the response for a path, or nil for an unknown path. `started` is the process's start time.
    package func httpResponse(_ path: String, at now: Int64, started: Int64? = nil) -> (status: Int, body: String)? {
        guard ["/healthz", "/livez", "/readyz"].contains(path) else { return nil }
        let isHealthy = isHealthy(at: now)
        // `/livez` ignores eligibility, so a node that is being deleted loses traffic but still counts as alive.
        let isOK = isHealthy && (path == "/livez" || isNodeEligible)
        // A healthy proxy reports the current time, because it is up to date even if nothing has changed.
        let updated = Timestamp.microseconds(isOK ? now : (lastUpdated ?? 0))
        var status: JSON = [:]
        for family in families {
            status[family.rawValue] = ["lastUpdated": .string(updated), "healthy": .bool(isHealthy)]
        }
        var body: JSON = [
            "lastUpdated": .string(updated), "currentTime": .string(Timestamp.microseconds(now)),
            "healthy": .bool(isHealthy), "status": status
        ]
        if path != "/livez" { body["nodeEligible"] = .bool(isNodeEligible) }
        if let started { body["startedAt"] = .string(Timestamp.seconds(started)) }
        return (isOK ? 200 : 503, body.text)
    }
}

/// The HTTP servers for `healthCheckNodePort`, one per Service. Only one task at a time may call `sync`.
package final class HealthCheckPorts: Sendable {
    private struct Port {
        /// The Service's name, its `healthCheckNodePort` and the number of its ready endpoints on this node.
        var health: ServiceHealth
        var server: HTTPServer
    }
    /// The open ports, by the Service's `namespace/name`.
    private let ports = Mutex<[String: Port]>([:])
    /// Whether the proxy as a whole is healthy, as opposed to one Service.
    private let isHealthy: @Sendable () -> Bool
    private let group: any EventLoopGroup
    private let host: String
    private let logger: Logger

    package init(
        host: String = "0.0.0.0", group: any EventLoopGroup, logger: Logger, isHealthy: @escaping @Sendable () -> Bool
    ) {
        (self.host, self.group, self.logger, self.isHealthy) = (host, group, logger, isHealthy)
    }

    /// Opens and closes servers so that exactly the ports in `wanted` are served.
    func sync(_ wanted: [ServiceHealth]) async {
        let byKey = Dictionary(wanted.map { ("\($0.namespace)/\($0.name)", $0) }) { first, _ in first }
        let obsoleteServers = ports.withLock { ports in
            let obsolete = ports.filter { byKey[$0.key]?.port != $0.value.health.port }
            for key in obsolete.keys { ports[key] = nil }
            return obsolete.values.map(\.server)
        }
        for server in obsoleteServers { await server.stop(grace: .zero) }
        for (key, health) in byKey.sorted(by: { $0.key < $1.key }) {
            let isOpen = ports.withLock { ports in
                ports[key]?.health = health
                return ports[key] != nil
            }
            if !isOpen { await open(key, health) }
        }
    }

    private func open(_ key: String, _ health: ServiceHealth) async {
        let service = HTTPClosureService { [weak self] _, response in
            guard let self, let health = self.ports.withLock({ $0[key]?.health }) else {
                return response.send(status: 404, headers: [], body: ByteBuffer())
            }
            let (status, body) = Self.httpResponse(health, isProxyHealthy: self.isHealthy())
            response.send(
                status: status,
                headers: [
                    ("content-type", "application/json"), ("x-content-type-options", "nosniff"),
                    ("x-load-balancing-endpoint-weight", "\(health.localEndpoints)")
                ], body: ByteBuffer(string: body))
        }
        var configuration = HTTPServerConfiguration(host: host, port: Int(health.port))
        configuration.connectionsMax = 100
        let server = HTTPServer(configuration: configuration, service: service, group: group, logger: logger)
        do {
            _ = try await server.start()
            ports.withLock { $0[key] = Port(health: health, server: server) }
        } catch {
            logger.error("proxy: no health check for \(key) on port \(health.port): \(error)")
        }
    }

    /// The response to a health check: 200 while the node has a ready endpoint and the proxy works, else 503.
    package static func httpResponse(_ health: ServiceHealth, isProxyHealthy: Bool) -> (status: Int, body: String) {
        let body = """
            {
            \t"service": {
            \t\t"namespace": "\(health.namespace)",
            \t\t"name": "\(health.name)"
            \t},
            \t"localEndpoints": \(health.localEndpoints),
            \t"serviceProxyHealthy": \(isProxyHealthy)
            }
            """
        return (health.localEndpoints > 0 && isProxyHealthy ? 200 : 503, body)
    }

    package func stop() async { await sync([]) }
}

/// Milliseconds since 1970.
package func wallMilliseconds() -> Int64 { Clock.now() / 1_000_000 }
