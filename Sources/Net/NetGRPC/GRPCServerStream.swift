// One HTTP/2 stream of the gRPC server, which carries one call. It validates the headers, decodes the messages and
// sends the service's responses. It is confined to its event loop, and never writes after the trailers.
import NIOCore
import NIOHPACK
import NetPKI
import Synchronization

final class GRPCServerStream: GRPCCallCarrier {
    let id: UInt32
    private(set) var connection: GRPCServerConnection?
    private var decoder: GRPCMessageDecoder
    private(set) var call: GRPCServerCall?
    private var deadline: Scheduled<Void>?
    private var isFinished = false
    private(set) var isInputEnded = false
    /// The bytes received while the service reads nothing. The client's window stays smaller by this amount.
    private var held = 0

    // Kept here for the connection.
    var hasSentHead = false
    var sendWindow: Int
    var receiveWindow: Int
    var unreported = 0
    var pending = GRPCSendQueue()
    var end: (GRPCStatus, GRPCMetadata)?
    /// The timer that checks whether the client still reads the rest of a response.
    var stall: Scheduled<Void>?
    /// The request is not gRPC: the answer has no trailers.
    var plain: PlainExchange?

    init(_ id: UInt32, _ connection: GRPCServerConnection) {
        self.id = id
        self.connection = connection
        sendWindow = connection.peer.window
        receiveWindow = connection.configuration.windowBytes
        decoder = GRPCMessageDecoder(messageBytesMax: connection.configuration.messageBytesMax)
    }

    func begin(_ fields: HPACKHeaders) {
        guard let connection, let eventLoop = connection.context?.eventLoop, let outbox = connection.outbox else {
            return
        }
        guard fields.first(name: ":method") == "POST", let path = fields.first(name: ":path"),
            fields.first(name: "content-type")?.hasPrefix("application/grpc") == true
        else {
            isFinished = true
            return beginPlain(fields)
        }
        guard !connection.isOvercommitted else {
            isFinished = true
            return connection.finish(self, GRPCStatus(.resourceExhausted, "too many answers are not taken"), [])
        }
        let timeout = fields.first(name: "grpc-timeout").flatMap { decodeTimeout($0) }
        let made = GRPCServerCall(
            path: path, fields: fields, deadline: timeout.map { NIODeadline.now() + $0 },
            clientCertificate: connection.clientCertificate, outbox: outbox,
            stream: NIOLoopBound(self, eventLoop: eventLoop))
        call = made
        if let timeout {
            deadline = eventLoop.scheduleTask(in: timeout) {
                made.finish(GRPCStatus(.deadlineExceeded, "context deadline exceeded"))
            }
        }
        connection.service.handle(made)
    }

    func received(_ bytes: ByteBuffer) {
        if plain != nil { return receivedPlain(bytes) }
        guard !isFinished else { return }
        decoder.feed(bytes)
        do throws(GRPCStatus) {
            while let message = try decoder.next() { call?.received(message) }
        } catch {
            call?.finish(error)
        }
    }

    func inputEnded() {
        guard !isInputEnded else { return }
        isInputEnded = true
        if plain != nil { return handPlain() }
        guard !isFinished else { return }
        if decoder.isMidMessage {
            call?.finish(GRPCStatus(.internal, "the request ended within a message"))
        } else {
            call?.inputEnded()
        }
    }

    /// Records that bytes of the flow-control window were used. They are returned to the client while the service reads
    /// messages.
    func consumed(_ bytes: Int) {
        if isFinished || call?.wantsInput ?? true { connection?.release(self, bytes) } else { held += bytes }
    }

    func readIfNeeded() {
        guard held > 0 else { return }
        let bytes = held
        held = 0
        connection?.release(self, bytes)
    }

    func perform(_ operations: [GRPCServerOutgoing]) {
        guard let connection, let call else { return }
        for operation in operations where !isFinished {
            switch operation {
            case .message(let message): connection.send(message, of: self, call)
            case .finish(let status, let trailers):
                isFinished = true
                deadline?.cancel()
                connection.finish(self, status, trailers)
            }
        }
    }

    func abort() { connection?.reset(id, .enhanceYourCalm) }

    /// The stream has ended, for any reason. The second call does nothing.
    func close() {
        deadline?.cancel()
        stall?.cancel()
        isFinished = true
        let (ended, open) = (call, connection)
        (call, connection) = (nil, nil)
        let left = held
        held = 0
        open?.release(nil, left)
        open?.noteWaiting(-pending.count - (plain?.body.count ?? 0))
        pending = GRPCSendQueue()
        closePlain()
        ended?.closed()
    }
}

/// Calls with messages to send, from any thread: one wake-up of the loop for all of them.
final class GRPCOutbox: Sendable {
    private struct State {
        var calls: [GRPCServerCall] = []
        var isScheduled = false
    }
    let eventLoop: any EventLoop
    private let state = Mutex(State())

    init(_ eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    func post(_ call: GRPCServerCall) {
        let isFirst = state.withLock { state -> Bool in
            state.calls.append(call)
            defer { state.isScheduled = true }
            return !state.isScheduled
        }
        if isFirst { eventLoop.execute { self.drain() } }
    }

    private func drain() {
        let calls = state.withLock { state -> [GRPCServerCall] in
            state.isScheduled = false
            defer { state.calls = [] }
            return state.calls
        }
        for call in calls { call.drain() }
    }
}
