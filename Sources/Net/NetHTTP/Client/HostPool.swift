// The connection pool of one destination, without I/O: which connections are idle or have room for a stream, which
// calls wait, and when to dial. It returns steps for the client to carry out. It never dials beyond its limit, and
// never leaves a call waiting with nothing to wake it.

struct HostPool {
    /// An HTTP/2 connection with its number of open streams, and the lower of the client's and the server's limit.
    struct HTTP2Entry {
        let connection: any ClientConnection
        var streams: Int
        var streamsMax: Int
    }

    /// Steps for the client to carry out, outside the lock.
    enum Step {
        case execute(ClientCall, any ClientConnection)
        case dial
        case fail(ClientCall, HTTPClientError)
    }

    let connectionsMax: Int
    let streamsMax: Int
    let waitersMax: Int
    /// The HTTP/1.1 connections without a call; `busy` has those with one.
    private(set) var idle: [any ClientConnection] = []
    private(set) var busy: [any ClientConnection] = []
    private(set) var http2: [HTTP2Entry] = []
    /// The number of connections that are being opened.
    private(set) var dialing = 0
    private(set) var waiting: [ClientCall] = []
    /// Whether the host is known to speak HTTP/1.1. Until then only one connection is dialled at a time, since HTTP/2
    /// needs no more.
    private var isHTTP1 = false

    init(_ configuration: HTTPClientConfiguration) {
        connectionsMax = configuration.connectionsPerHostMax
        streamsMax = configuration.streamsPerConnectionMax
        waitersMax = configuration.waitersPerHostMax
    }

    var isEmpty: Bool { idle.isEmpty && busy.isEmpty && http2.isEmpty && dialing == 0 && waiting.isEmpty }
    var allConnections: [any ClientConnection] { idle + busy + http2.map(\.connection) }

    /// Queues a call for the next free connection, or fails it if too many already wait.
    mutating func enqueue(_ call: ClientCall) -> [Step] {
        guard waiting.count < waitersMax else { return [.fail(call, .busy)] }
        waiting.append(call)
        return assignWaitingCalls()
    }

    mutating func dialed(_ connection: any ClientConnection, isHTTP2: Bool) -> [Step] {
        dialing -= 1
        isHTTP1 = !isHTTP2
        if isHTTP2 {
            http2.append(HTTP2Entry(connection: connection, streams: 0, streamsMax: streamsMax))
        } else {
            idle.append(connection)
        }
        return assignWaitingCalls()
    }

    /// A failed dial fails all waiting calls, unless another connection can still serve them.
    mutating func dialFailed(_ error: HTTPClientError) -> [Step] {
        dialing -= 1
        guard busy.isEmpty, idle.isEmpty, http2.isEmpty, dialing == 0 else { return assignWaitingCalls(mayDial: false) }
        defer { waiting = [] }
        return waiting.map { .fail($0, error) }
    }

    /// Records that a connection has finished a call.
    mutating func released(_ connection: any ClientConnection) -> [Step] {
        if let index = http2.firstIndex(where: { $0.connection === connection }) {
            http2[index].streams -= 1
        } else if let index = busy.firstIndex(where: { $0 === connection }) {
            busy.remove(at: index)
            idle.append(connection)
        }
        return assignWaitingCalls()
    }

    mutating func updateStreamLimit(_ connection: any ClientConnection, streamsMax peerLimit: Int) -> [Step] {
        guard let index = http2.firstIndex(where: { $0.connection === connection }) else { return [] }
        http2[index].streamsMax = min(streamsMax, peerLimit)
        return assignWaitingCalls()
    }

    /// Removes a connection that accepts no more calls.
    mutating func retired(_ connection: any ClientConnection) -> [Step] {
        http2.removeAll { $0.connection === connection }
        idle.removeAll { $0 === connection }
        busy.removeAll { $0 === connection }
        return assignWaitingCalls()
    }

    /// Fails all waiting calls, because the client is shutting down.
    mutating func failWaitingCalls() -> [Step] {
        defer { waiting = [] }
        return waiting.map { .fail($0, .shutdown) }
    }

    /// Assigns waiting calls to free connections and dials new ones. After a failed dial `mayDial` is false, and a
    /// working connection serves the waiting calls.
    private mutating func assignWaitingCalls(mayDial: Bool = true) -> [Step] {
        var steps: [Step] = []
        waiting.removeAll { $0.hasFailed }
        var assignedCount = 0
        while assignedCount < waiting.count, let connection = acquireConnection() {
            steps.append(.execute(waiting[assignedCount], connection))
            assignedCount += 1
        }
        waiting.removeFirst(assignedCount)
        guard mayDial else { return steps }
        let dialsNeeded = isHTTP1 ? waiting.count : min(1, waiting.count)
        while dialing < dialsNeeded, idle.count + busy.count + http2.count + dialing < connectionsMax {
            dialing += 1
            steps.append(.dial)
        }
        return steps
    }

    private mutating func acquireConnection() -> (any ClientConnection)? {
        if let index = http2.firstIndex(where: { $0.streams < $0.streamsMax }) {
            http2[index].streams += 1
            return http2[index].connection
        }
        guard let connection = idle.popLast() else { return nil }
        busy.append(connection)
        return connection
    }
}
