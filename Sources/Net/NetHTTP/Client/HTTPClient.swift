// The HTTP client, with a connection pool per destination. It runs on the caller's event loops. It never retries a
// request that the server may have acted on, except GET and HEAD.
import Logging
import NIOCore
import NIOHTTP1
import NetPKI
import Synchronization

/// Calls HTTP servers: HTTP/2 where offered, else HTTP/1.1; pooled.
package final class HTTPClient: Sendable {
    private struct State {
        var pools: [DialKey: HostPool] = [:]
        var isShutdown = false
    }

    package let configuration: HTTPClientConfiguration
    let group: any EventLoopGroup
    let logger: Logger
    let routeFailures: RouteFailures = RouteFailures()
    private let state = Mutex(State())

    package init(
        configuration: HTTPClientConfiguration, group: any EventLoopGroup, logger: Logger = Logger(label: "http-client")
    ) {
        self.configuration = configuration
        self.group = group
        self.logger = logger
    }

    var dialer: Dialer { Dialer(group: group, timeout: configuration.connectTimeout) }

    /// Sends a request and reads the whole response within the deadline.
    package func send(_ request: HTTPClientRequest) async throws(HTTPClientError) -> HTTPClientResponse {
        let stream = try await begin(request, deadlineCoversBody: true)
        let body = try await stream.body.collect(bytesMax: request.responseBytesMax ?? configuration.responseBytesMax)
        return HTTPClientResponse(status: stream.status, headers: stream.headers, body: body, version: stream.version)
    }

    /// Sends a request and returns at the response head; the body is read from the stream.
    package func stream(_ request: HTTPClientRequest) async throws(HTTPClientError) -> HTTPClientStream {
        try await begin(request, deadlineCoversBody: false)
    }

    /// Sends a request and returns at the response head. With `deadlineCoversBody`, the timeout keeps running until the
    /// body is complete.
    private func begin(
        _ request: HTTPClientRequest, deadlineCoversBody: Bool
    ) async throws(HTTPClientError) -> HTTPClientStream {
        let headers = try finalHeaders(request)
        return try await onSomeRoute(request, isPooled: true) { (routed) async throws(HTTPClientError) in
            let call = ClientCall(
                routed, headers: headers, bufferBytesMax: configuration.bodyBufferBytesMax,
                deadlineCoversBody: deadlineCoversBody)
            return try await perform(call, within: routed.timeout ?? configuration.responseTimeout).get()
        }
    }

    /// Returns nil once the request's pool has a connection for it, and sends nothing.
    func connect(for request: HTTPClientRequest, by deadline: NIODeadline) async -> HTTPClientError? {
        let call = ClientCall(request, headers: [], bufferBytesMax: 1, deadlineCoversBody: false, onlyConnects: true)
        if case .failure(let error) = await perform(call, within: deadline - .now()) { return error }
        return nil
    }

    func hasFreeConnection(for request: HTTPClientRequest) -> Bool {
        let key = dialKey(for: request)
        return state.withLock { $0.pools[key].map { !$0.idle.isEmpty || !$0.http2.isEmpty } ?? false }
    }

    private func perform(_ call: ClientCall, within timeout: TimeAmount) async -> ClientCall.Outcome {
        await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                call.wait(continuation)
                call.setDeadline(
                    group.next().scheduleTask(in: timeout) {
                        call.fail(.timeout("no answer in \(timeout.nanoseconds / 1_000_000) ms"))
                    })
                startAttempt(call)
            }
        } onCancel: {
            call.fail(.closed("cancelled by the caller"))
        }
    }

    private func dialKey(for request: HTTPClientRequest) -> DialKey {
        DialKey(
            endpoint: request.endpoint, tls: request.endpoint.isSecure ? (request.tls ?? configuration.tls) : nil,
            http1Only: request.http1Only)
    }

    /// Submits the call to its pool, for the first time or as a retry.
    fileprivate func startAttempt(_ call: ClientCall) {
        guard !call.hasFailed else { return }
        call.countAttempt()
        updatePool(dialKey(for: call.request)) { $0.enqueue(call) }
    }

    /// Changes one pool under the lock, then carries out its steps.
    fileprivate func updatePool(_ key: DialKey, _ update: (inout HostPool) -> [HostPool.Step]) {
        let steps = state.withLock { state -> [HostPool.Step] in
            var pool = state.pools[key] ?? HostPool(configuration)
            var steps = update(&pool)
            if state.isShutdown { steps += pool.failWaitingCalls() }
            state.pools[key] = pool.isEmpty ? nil : pool
            return steps
        }
        for step in steps {
            switch step {
            case .execute(let call, let connection) where call.onlyConnects:
                updatePool(key) { $0.released(connection) }
                call.received(status: 0, headers: [:], version: 0)
            case .execute(let call, let connection): connection.execute(call)
            case .fail(let call, let error): call.fail(error)
            case .dial: dial(key)
            }
        }
    }

    private func dial(_ key: DialKey) {
        let owner = PoolOwner(client: self, key: key)
        let slot = ConnectionSlot()
        dialer.dial(key) { [configuration] channel, negotiated in
            if negotiated == "h2" {
                slot.fill(
                    try HTTP2ClientConnection(channel: channel, owner: owner, configuration: configuration),
                    isHTTP2: true)
            } else {
                slot.fill(
                    try HTTP1ClientConnection(channel: channel, owner: owner, configuration: configuration),
                    isHTTP2: false)
            }
        } completion: { [weak self] result in
            self?.dialed(key, slot, result)
        }
    }

    private func dialed(_ key: DialKey, _ slot: ConnectionSlot, _ result: Result<any Channel, HTTPClientError>) {
        switch result {
        case .failure(let error): updatePool(key) { $0.dialFailed(error) }
        case .success(let channel):
            guard let (connection, isHTTP2) = slot.content, !isShutdown else {
                channel.close(promise: nil)
                return updatePool(key) { $0.dialFailed(.shutdown) }
            }
            updatePool(key) { $0.dialed(connection, isHTTP2: isHTTP2) }
            // A connection that closed before it was in the pool has reported its retirement too early.
            if !channel.isActive { updatePool(key) { $0.retired(connection) } }
        }
    }

    private var isShutdown: Bool { state.withLock { $0.isShutdown } }

    /// Validates the request, and returns its headers plus the defaults: host, user agent, token and body framing.
    func finalHeaders(_ request: HTTPClientRequest) throws(HTTPClientError) -> [(String, String)] {
        let isPath = request.target.utf8.first == UInt8(ascii: "/")
        let hasSpaceOrControl = request.target.utf8.contains { $0 <= 0x20 || $0 == 0x7F }
        guard isPath || request.method == "CONNECT" || request.target == "*", !hasSpaceOrControl else {
            throw .invalidRequest("target \(request.target)")
        }
        if request.endpoint.isSecure && request.tls == nil && configuration.tls == nil {
            throw .invalidRequest("no TLS settings for https")
        }
        var headers = request.headers
        let names = Set(headers.map { $0.0.lowercased() })
        if !names.contains("host") { headers.insert(("host", request.endpoint.authority), at: 0) }
        if !names.contains("user-agent") { headers.append(("user-agent", configuration.userAgent)) }
        if !names.contains("authorization"), let token = configuration.bearerToken?() {
            headers.append(("authorization", "Bearer \(token)"))
        }
        if request.bodyStream != nil && !names.contains("content-length") && !names.contains("transfer-encoding") {
            headers.append(("transfer-encoding", "chunked"))
        }
        let needsLength =
            request.bodyStream == nil
            && (request.body.readableBytes > 0 || ["POST", "PUT", "PATCH"].contains(request.method))
        if needsLength && !names.contains("content-length") {
            headers.append(("content-length", String(request.body.readableBytes)))
        }
        return headers.map { ($0.0, replacingControlCharacters($0.1)) }
    }

    /// Closes all connections; calls in flight fail with `.shutdown` or `.closed`.
    package func shutdown() async {
        let (connections, steps) = state.withLock { state -> ([any ClientConnection], [HostPool.Step]) in
            state.isShutdown = true
            let connections = state.pools.values.flatMap(\.allConnections)
            var steps: [HostPool.Step] = []
            for key in Array(state.pools.keys) { steps += state.pools[key]?.failWaitingCalls() ?? [] }
            return (connections, steps)
        }
        for case .fail(let call, let error) in steps { call.fail(error) }
        for connection in connections { connection.close() }
    }
}

/// Carries a connection from the pipeline's set-up to the pool.
private final class ConnectionSlot: Sendable {
    private let value = Mutex<(any ClientConnection, isHTTP2: Bool)?>(nil)
    var content: (any ClientConnection, isHTTP2: Bool)? { value.withLock { $0 } }
    func fill(_ connection: any ClientConnection, isHTTP2: Bool) { value.withLock { $0 = (connection, isHTTP2) } }
}

/// Forwards a connection's events to its pool. The connection retains it.
private final class PoolOwner: ClientConnectionOwner {
    private weak let client: HTTPClient?
    private let key: DialKey

    init(client: HTTPClient, key: DialKey) {
        self.client = client
        self.key = key
    }

    func released(_ connection: any ClientConnection) { client?.updatePool(key) { $0.released(connection) } }
    func retired(_ connection: any ClientConnection) { client?.updatePool(key) { $0.retired(connection) } }

    func updateStreamLimit(_ connection: any ClientConnection, streamsMax: Int) {
        client?.updatePool(key) { $0.updateStreamLimit(connection, streamsMax: streamsMax) }
    }

    func failed(_ call: ClientCall, _ error: HTTPClientError, wasSent: Bool) {
        guard let client, call.mayRetry(wasSent: wasSent) else { return call.ended(.failure(error)) }
        client.startAttempt(call)
    }
}
