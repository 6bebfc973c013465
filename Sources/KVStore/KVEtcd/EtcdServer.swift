// The etcd-facing listeners of a member. Client ports speak gRPC over HTTP/2, and HTTP/1.1 for probes and `/metrics`.
// Optional monitoring ports speak plain HTTP and serve no data. The server also publishes this member's client URLs in
// the member directory. It must not serve before its replica has started.
import KVCore
import KVReplica
import Logging
import NIOCore
import NetGRPC
import NetHTTP
import NetPKI
import Raft
import Synchronization

/// An address to listen on, in plain text if `tls` is nil. With TLS, the ALPN protocols should be `h2` and `http/1.1`.
package struct EtcdListener: Sendable {
    package var host: String
    package var port: Int
    package var tls: ServerTLS?

    package init(host: String, port: Int, tls: ServerTLS?) {
        self.host = host
        self.port = port
        self.tls = tls
    }
}

/// Serves one replica to etcd's clients.
package final class EtcdServer: Sendable {
    private let clients: [GRPCServer]
    private let monitors: [HTTPServer]
    /// Serves the connections on client ports that speak HTTP/1.1.
    private let http1Server: HTTPServer
    private let replica: Replica
    private let advertisedURLs: [String]

    /// Creates a server with a single client address. `tls` may be nil only for a loopback address.
    package convenience init(
        _ replica: Replica, _ configuration: EtcdConfiguration, host: String, port: Int, tls: ServerTLS?,
        group: any EventLoopGroup, logger: Logger
    ) {
        self.init(
            replica, configuration, clients: [EtcdListener(host: host, port: port, tls: tls)], monitors: [],
            group: group, logger: logger)
    }

    /// `monitors` serve probes and metrics and nothing else.
    package init(
        _ replica: Replica, _ configuration: EtcdConfiguration, clients: [EtcdListener], monitors: [EtcdListener],
        group: any EventLoopGroup, logger: Logger
    ) {
        self.replica = replica
        advertisedURLs = configuration.advertisedURLs
        let registry = MetricsRegistry()
        ProcessMetrics.register(registry)
        StoreMetrics(registry).follow(replica, version: configuration.version)
        let web = EtcdWeb(replica, version: configuration.version, metrics: registry)
        let service = EtcdService(replica, configuration, metrics: registry)
        let monitorService = HTTPClosureService { request, response in web.answer(PlainRequest(request, response)) }
        // Serves a request that is not gRPC. `token` is its `Authorization` header, if any.
        let serveClientRequest: @Sendable (PlainRequest, String?) -> Void = { request, token in
            let grpcService: any GRPCService = token.map { AuthorizedService(service: service, token: $0) } ?? service
            if configuration.gateway?.answer(request, by: grpcService) != true { web.answer(request) }
        }
        // The certificate was verified when the connection opened. If it was invalid, every request gets a 401.
        let http1Service = HTTPClosureService { request, response in
            guard let reason = request.clientCertificateFailure else {
                return serveClientRequest(PlainRequest(request, response), request.header("authorization"))
            }
            response.send(status: 401, headers: [], body: ByteBuffer(string: "\(reason)\n"))
        }
        // This server never listens, so its address is unused: the gRPC servers hand it their HTTP/1.1 connections.
        var http1Settings = HTTPServerConfiguration(host: "127.0.0.1", port: 0)
        http1Settings.requestBytesMax = configuration.plainBytesMax
        let http1Server = HTTPServer(configuration: http1Settings, service: http1Service, group: group, logger: logger)
        self.http1Server = http1Server
        self.monitors = monitors.map { listener in
            HTTPServer(
                configuration: HTTPServerConfiguration(host: listener.host, port: listener.port, tls: listener.tls),
                service: monitorService, group: group, logger: logger)
        }
        let traffic = GRPCTraffic()
        Self.registerTrafficMetrics(traffic, registry)
        self.clients = clients.map { listener in
            var settings = GRPCServerConfiguration(
                address: .tcp(host: listener.host, port: listener.port), tls: listener.tls)
            settings.traffic = traffic
            settings.messageBytesMax = configuration.messageBytesMax
            settings.streamsMax = configuration.streamsMax
            settings.otherProtocol = { channel, certificate in try http1Server.adopt(channel, certificate: certificate)
            }
            settings.refused = { address, reason in
                logger.info("client refused", metadata: ["address": "\(address)", "why": "\(reason)"])
            }
            settings.plainRequest = { serveClientRequest($0, $0.authorization) }
            settings.plainBytesMax = configuration.plainBytesMax
            return GRPCServer(configuration: settings, service: service, group: group)
        }
    }

    private static func registerTrafficMetrics(_ traffic: GRPCTraffic, _ registry: MetricsRegistry) {
        let received = registry.counter(
            "etcd_network_client_grpc_received_bytes_total", help: "Bytes received from gRPC clients, frames included.")
        let sent = registry.counter(
            "etcd_network_client_grpc_sent_bytes_total", help: "Bytes sent to gRPC clients, frames included.")
        registry.onCollect {
            received.set(Double(traffic.receivedBytes.load(ordering: .relaxed)))
            sent.set(Double(traffic.sentBytes.load(ordering: .relaxed)))
        }
    }

    /// Binds and starts serving. Returns the bound client ports.
    @discardableResult
    package func start() async throws -> [Int] {
        var ports: [Int] = []
        for server in clients { ports.append(try await server.start()) }
        for server in monitors { _ = try await server.start() }
        // Publishes this member's name and client URLs in the member directory, in the background.
        if !advertisedURLs.isEmpty || replica.status.isWitness {
            Task { [replica, advertisedURLs] in await replica.completeJoin(clientURLs: advertisedURLs) }
        }
        return ports
    }

    /// Stops all listeners. Open gRPC calls get `grace` to finish.
    package func stop(grace: TimeAmount) async {
        await http1Server.stop(grace: .milliseconds(10))
        for server in monitors { await server.stop(grace: .milliseconds(10)) }
        await withTaskGroup { tasks in
            for server in clients { tasks.addTask { await server.stop(grace: grace) } }
        }
    }
}
