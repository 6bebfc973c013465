// The HTTPS implementation of `ObjectClient`, the protocol for reading and writing API objects. It is used by the
// kubelet, the proxy, DNS and command-line tools. It has one connection pool for several masters (control-plane nodes),
// and fails over to the next master when one is unreachable. It must never retry a write whose outcome is unknown.
import API
import Logging
import NIOCore
import NIOHTTP1
import NetHTTP
import NetPKI
import Synchronization

/// Settings of a `RESTClient`.
package struct RESTClientConfiguration: Sendable {
    /// `https://host:port` of the load balancer, or of each master.
    package var servers: [String]
    package var tls: ClientTLS?
    /// A file with a bearer token; it is reread when the token is rotated.
    package var tokenFile: String?
    /// Gives the bearer token instead of `tokenFile`.
    package var bearerToken: (@Sendable () -> String?)?
    /// The beginning of every path, if the API is behind a gateway.
    package var pathPrefix: String = ""
    /// Headers of every request, such as those of impersonation.
    package var headers: [(String, String)] = []
    package var userAgent = "tern"
    /// The timeout of every request except watches.
    package var timeout: TimeAmount = .seconds(30)
    /// Above 1, `timeout` grows up to this factor while answers are late, and shrinks when they are quick again.
    package var timeoutFactorMax: Int64 = 1
    /// How long a silent connection is kept after a PING, which follows each request that has timed out.
    package var pingTimeout: TimeAmount = HTTPClientConfiguration().pingTimeout
    /// The Node that gets an event when a watch makes no progress.
    package var node: String?
    /// The shortest requested duration of a watch. Up to as much again is added at random, so that watches do not all
    /// end together.
    package var watchSeconds = 300

    package init(servers: [String], tls: ClientTLS? = nil, tokenFile: String? = nil) {
        self.servers = servers
        self.tls = tls
        self.tokenFile = tokenFile
    }

    /// Sets the timeouts for a node's signs of life, of which one is due in each quarter of `leaseSeconds`. The client
    /// gives up a connection that has stopped in time for another try, although its master may answer on all others.
    package mutating func fitTimeouts(intoLeaseOf leaseSeconds: Int64) {
        let quarter: Int64 = max(1, leaseSeconds / 4)
        (timeout, timeoutFactorMax) = (.seconds(quarter), 5)
        // On a link that has become slow, the answer to the PING comes one timeout after the late response.
        pingTimeout = min(pingTimeout, .milliseconds(min(quarter, 60) * 1250))
    }
}

/// Reads and writes objects over HTTP.
package final class RESTClient: ObjectClient {
    private let http: HTTPClient
    private let logger: Logger
    private let configuration: RESTClientConfiguration
    private let endpoints: [HTTPEndpoint]
    /// The index of the server that is tried first.
    private let preferred: Atomic<Int> = Atomic(0)
    private let metrics = Mutex<RESTClientMetrics?>(nil)
    private let timeoutFactor: Atomic<Int64> = Atomic(1)
    private let events: EventRecorder = EventRecorder(component: "kubelet") { Int64(Timestamp.nowSeconds() * 1000) }

    /// Throws `HTTPClientError.invalidRequest` if a server is not a URL.
    package init(
        _ configuration: RESTClientConfiguration, group: any EventLoopGroup, logger: Logger
    )
        throws(HTTPClientError)
    {
        self.configuration = configuration
        var settings = HTTPClientConfiguration(tls: configuration.tls)
        settings.userAgent = configuration.userAgent
        settings.pingTimeout = configuration.pingTimeout
        settings.bearerToken =
            configuration.bearerToken ?? configuration.tokenFile.map { TokenFile($0) }.map { file in { file.token } }
        self.logger = logger
        http = HTTPClient(configuration: settings, group: group, logger: logger)
        endpoints = try Self.parseEndpoints(configuration.servers)
    }

    /// Records request metrics in this registry from now on.
    package func count(in registry: MetricsRegistry) { metrics.withLock { $0 = RESTClientMetrics(registry) } }

    package func shutdown() async { await http.shutdown() }

    private static func parseEndpoints(_ servers: [String]) throws(HTTPClientError) -> [HTTPEndpoint] {
        var parsed: [HTTPEndpoint] = []
        for server in servers {
            guard let (endpoint, _) = HTTPEndpoint.parse(url: server) else {
                throw .invalidRequest("not a URL: \(server)")
            }
            parsed.append(endpoint)
        }
        if parsed.isEmpty { throw .invalidRequest("no server is configured") }
        return parsed
    }

    /// Sends any request, such as one for `/version` or logs, and returns the complete response whatever its status.
    /// `target` is the path with its query.
    package func raw(
        _ method: String, _ target: String, headers: [(String, String)] = [], body: ByteBuffer = ByteBuffer()
    ) async throws(StatusError) -> HTTPClientResponse {
        let began: NIODeadline = .now()
        let timeout: TimeAmount = configuration.timeout * timeoutFactor.load(ordering: .relaxed)
        defer {
            let needed: Int64 =
                1 + 2 * (NIODeadline.now() - began).nanoseconds / max(1, configuration.timeout.nanoseconds)
            let factor: Int64 = max(needed, timeoutFactor.load(ordering: .relaxed) - 1)
            timeoutFactor.store(min(factor, configuration.timeoutFactorMax), ordering: .relaxed)
        }
        return try await withFailover(method, status: \.status) { (endpoint) throws(HTTPClientError) in
            try await self.http.send(
                HTTPClientRequest(
                    method: method, endpoint: endpoint, target: self.configuration.pathPrefix + target,
                    headers: headers + self.configuration.headers, body: body, timeout: timeout))
        }
    }

    /// Sends a GET, and returns as soon as the response begins.
    package func stream(_ target: String, headers: [(String, String)]) async throws(StatusError) -> HTTPClientStream {
        try await withFailover("GET", status: \.status) { (endpoint) throws(HTTPClientError) in
            try await self.http.stream(
                HTTPClientRequest(
                    method: "GET", endpoint: endpoint, target: self.configuration.pathPrefix + target,
                    headers: headers + self.configuration.headers, timeout: self.configuration.timeout))
        }
    }

    /// Tries the servers in turn, beginning with the one that answered last. A request other than GET goes to the next
    /// server only if the previous one certainly has not acted on it. `status` reads a response's HTTP status for the
    /// metrics; a response with an error status causes no failover.
    private func withFailover<T>(
        _ method: String, status: (T) -> Int, _ call: (HTTPEndpoint) async throws(HTTPClientError) -> T
    ) async throws(StatusError) -> T {
        let metrics = metrics.withLock { $0 }
        let (all, preferredIndex) = (endpoints, preferred.load(ordering: .relaxed))
        var lastError: HTTPClientError = .shutdown
        for offset in 0..<all.count {
            let index = (preferredIndex + offset) % all.count
            let start = ContinuousClock.now
            do {
                let response = try await call(all[index])
                metrics?.record(method, all[index], status: status(response), since: start)
                if offset > 0 { preferred.store(index, ordering: .relaxed) }
                return response
            } catch {
                metrics?.record(method, all[index], status: nil, since: start)
                lastError = error
                if !error.isSafeToRepeat && method != "GET" { break }
            }
        }
        throw Self.statusError(lastError)
    }

    private static func statusError(_ error: HTTPClientError) -> StatusError {
        switch error {
        case .closed, .timeout: Status.timeout("the connection to the server was lost: \(error)")
        default: Status.serviceUnavailable("the server cannot be reached: \(error)")
        }
    }
}

// The `ObjectClient` methods and their JSON requests.
extension RESTClient {
    private func requestJSON(
        _ method: String, _ target: String, contentType: String = "application/json", _ body: JSON? = nil
    )
        async throws(StatusError) -> JSON
    {
        var headers = [("accept", "application/json")]
        if body != nil { headers.append(("content-type", contentType)) }
        let bytes = body.map { ByteBuffer(bytes: $0.serialized()) } ?? ByteBuffer()
        let response = try await raw(method, target, headers: headers, body: bytes)
        return try Self.decodeResponse(response.status, response.body)
    }

    /// Returns the JSON body of a successful response, and throws any other response as a `StatusError`.
    fileprivate static func decodeResponse(_ status: Int, _ body: ByteBuffer) throws(StatusError) -> JSON {
        let json: JSON
        do { json = try JSON.parse(Array(body.readableBytesView)) } catch {
            if (200..<300).contains(status) {
                throw Status.internalError("the server's response is not valid JSON: \(error.message)")
            }
            throw Status.failure(Status.reason(of: status), String(buffer: body), code: status)
        }
        if (200..<300).contains(status) { return json }
        throw json.kind == "Status"
            ? StatusError(status: json) : Status.failure(Status.reason(of: status), json.text, code: status)
    }

    package func get(
        _ resource: GroupVersionResource, namespace: String?, name: String
    ) async throws(StatusError)
        -> JSON
    {
        try await requestJSON("GET", Target.path(resource, namespace, name))
    }

    package func get(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?,
        parameters: [String: String]
    ) async throws(StatusError) -> JSON {
        try await requestJSON("GET", Target.path(resource, namespace, name, subresource) + Target.query(parameters))
    }

    package func list(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    )
        async throws(StatusError) -> ObjectList
    {
        let list = try await requestJSON("GET", Target.path(resource, namespace) + Target.query(options))
        // The items of a list may lack `kind` and `apiVersion`, so they get them from the list.
        let kind = list.kind.hasSuffix("List") ? String(list.kind.dropLast("List".count)) : ""
        let apiVersion = list.apiVersion
        let items = list["items"]?.elements.map { item in
            var object = item
            if object["kind"] == nil { object["kind"] = .string(kind) }
            if object["apiVersion"] == nil { object["apiVersion"] = .string(apiVersion) }
            return object
        }
        return ObjectList(
            items: items ?? [], resourceVersion: list.resourceVersion,
            continueToken: list["metadata", "continue"]?.string ?? "")
    }

    package func watch(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    )
        async throws(StatusError) -> WatchStream
    {
        let seconds = configuration.watchSeconds + Int.random(in: 0...max(1, configuration.watchSeconds))
        let target =
            Target.path(resource, namespace)
            + Target.query(
                options, [("watch", "true"), ("allowWatchBookmarks", "true"), ("timeoutSeconds", "\(seconds)")])
        let stream = try await stream(target, headers: [("accept", "application/json")])
        guard stream.status == 200 else { throw await Self.readError(stream) }
        let lines = WatchLines(stream.body)
        return WatchStream { try await lines.next() }
    }

    private static let errorBodyBytesMax = 1 << 20

    /// Reads the body of a watch that was refused, and returns it as an error.
    private static func readError(_ stream: HTTPClientStream) async -> StatusError {
        var body = ByteBuffer()
        do {
            while body.readableBytes < errorBodyBytesMax, var chunk = try await stream.body.next() {
                body.writeBuffer(&chunk)
            }
            _ = try decodeResponse(stream.status, body)
            return Status.internalError("a watch was answered with \(stream.status)")
        } catch let error as StatusError {
            return error
        } catch {
            return Status.failure(Status.reason(of: stream.status), "\(error)", code: stream.status)
        }
    }

    package func create(
        _ resource: GroupVersionResource, namespace: String?, name: String?, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        try await requestJSON("POST", Target.path(resource, namespace, name, subresource), object)
    }

    package func update(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        try await requestJSON("PUT", Target.path(resource, namespace, name, subresource), object)
    }

    package func patch(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, type: PatchType,
        _ patch: JSON
    ) async throws(StatusError) -> JSON {
        try await requestJSON(
            "PATCH", Target.path(resource, namespace, name, subresource), contentType: type.rawValue, patch)
    }

    package func delete(
        _ resource: GroupVersionResource, namespace: String?, name: String, _ options: DeleteOptions
    )
        async throws(StatusError)
    {
        _ = try await requestJSON("DELETE", Target.path(resource, namespace, name), options.json)
    }

    package func deleteCollection(
        _ resource: GroupVersionResource, namespace: String?, _ list: ListOptions, _ options: DeleteOptions
    ) async throws(StatusError) {
        _ = try await requestJSON("DELETE", Target.path(resource, namespace) + Target.query(list), options.json)
    }
}

extension DeleteOptions {
    /// The options as the body of a delete request.
    package var json: JSON {
        var json: JSON = ["kind": "DeleteOptions", "apiVersion": "v1"]
        if let gracePeriodSeconds { json["gracePeriodSeconds"] = .int(Int64(gracePeriodSeconds)) }
        if let propagationPolicy { json["propagationPolicy"] = .string(propagationPolicy) }
        if let uid { json["preconditions", "uid"] = .string(uid) }
        if let resourceVersion { json["preconditions", "resourceVersion"] = .string(resourceVersion) }
        return json
    }
}

extension RESTClient {
    package func reportStall(of scope: InformerScope, _ error: any Error) {
        logger.warning(
            "a watch makes no progress",
            metadata: [
                "resource": "\(scope.resource.resource)", "namespace": "\(scope.namespace ?? "")",
                "fields": "\(scope.fieldSelector)", "error": "\(error)"
            ])
        metrics.withLock { $0 }?.stalls.add(1, [scope.resource.resource])
        // An outage or a refused certificate shows in the Node's readiness.
        guard let node = configuration.node, ![401, 503, 504].contains((error as? StatusError)?.code) else { return }
        events.record(
            ObjectReference(apiVersion: "", kind: "Node", namespace: "", name: node, uid: node, resourceVersion: ""),
            warning: true, reason: "WatchStalled",
            message: "its watch of \(scope.resource.resource) makes no progress: \(error)", through: self)
    }
}
