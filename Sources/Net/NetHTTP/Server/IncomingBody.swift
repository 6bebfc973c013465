// The body of one request while it arrives, for HTTP/1.1 and HTTP/2. Every buffered byte counts against a budget: a
// small one until the service has admitted the request by its headers, then that of admitted clients. If the service
// refuses the request, the body is discarded. Confined to its event loop.
import NIOCore

final class IncomingBody {
    private(set) var bytes = ByteBuffer()
    /// The service's decision about the request; nil until it has decided.
    private(set) var admission: HTTPAdmission?
    private let shared: ServerShared
    private var share: BodyShare
    private var isDropped = false
    /// Called once, when the service has admitted or refused the request.
    var onDecision: (() -> Void)?
    /// The buffer of a body that the service reads while it arrives; otherwise nil.
    private let stream: BodyBuffer?

    /// The limit on the bytes of a streamed body that wait for the service.
    static let streamBytesMax = 64 << 10

    init(shared: ServerShared, host: String, isStreamed: Bool = false) {
        self.shared = shared
        share = BodyShare(shared.unknownBodies, party: host)
        stream = isStreamed ? BodyBuffer(bytesMax: Self.streamBytesMax) : nil
    }

    var isStreamed: Bool { stream != nil }
    /// Whether more of the body may be read now.
    var hasRoom: Bool { stream?.hasRoom ?? true }

    /// Ends a streamed body. A failure tells its reader that the rest will not come.
    func finish(_ outcome: Result<Void, HTTPClientError>) { stream?.finish(outcome) }

    /// Asks the service about the head.
    func consider(_ head: HTTPRequest, _ eventLoop: any EventLoop) {
        let bound = NIOLoopBound(self, eventLoop: eventLoop)
        shared.service.admit(head, on: eventLoop) { admission in
            if eventLoop.inEventLoop {
                bound.value.decided(admission)
            } else {
                eventLoop.execute { bound.value.decided(admission) }
            }
        }
    }

    private func decided(_ decision: HTTPAdmission) {
        guard admission == nil else { return }
        admission = decision
        switch decision {
        case .refused: drop()
        case .admitted(let party, _):
            let known = BodyShare(shared.bodies, party: party)
            let size = isStreamed ? Self.streamBytesMax : share.held
            if known.grow(by: size) { share = known } else { overflow() }
        }
        onDecision?()
    }

    /// Appends bytes to the body. Returns a fault if the body exceeds the size limit, and otherwise nil.
    func append(_ more: ByteBuffer) -> RequestFault? {
        if isDropped { return nil }
        if let stream {
            stream.push(more)
            return nil
        }
        let limit = shared.configuration.requestBytesMax
        guard bytes.readableBytes + more.readableBytes <= limit else {
            drop()
            return shared.configuration.bodyTooLarge
        }
        guard share.grow(by: more.readableBytes) else {
            overflow()
            return nil
        }
        if bytes.readableBytes == 0 { bytes = more } else { bytes.writeImmutableBuffer(more) }
        return nil
    }

    /// Tells the service that the server refuses the request.
    func refused(_ fault: RequestFault) {
        guard case .admitted(_, let context as any HTTPAdmittedContext) = admission else { return }
        context.refused(status: fault.status)
    }

    /// Rejects a body for which there is no room. The rest of it is read and dropped.
    private func overflow() {
        refused(.noRoom)
        drop()
        admission = .refused(shared.configuration.answer(to: .noRoom))
    }

    private func drop() {
        isDropped = true
        finish(.failure(.closed("the request was refused")))
        bytes = ByteBuffer()
        share = BodyShare(shared.unknownBodies, party: "")
    }

    /// Adds the body and the service's decision to the request. `wantsMore` is called when the reader of a streamed
    /// body has taken enough of it.
    func complete(_ request: inout HTTPRequest, wantsMore: @escaping @Sendable () -> Void) {
        request.body = bytes
        if let stream {
            stream.attach(wantsMore: wantsMore, cancel: wantsMore)
            request.bodyStream = HTTPBodyStream(stream)
        }
        request.share = share
        if case .admitted(_, let context) = admission { request.context = context }
    }

    /// The answer when the service refused the head, or there was no room.
    var refusal: HTTPAnswer? {
        if case .refused(let answer) = admission { answer } else { nil }
    }
}
