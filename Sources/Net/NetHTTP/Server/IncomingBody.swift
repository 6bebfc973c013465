// The body of one request while it arrives, for HTTP/1.1 and HTTP/2. Every buffered byte counts against a memory
// budget: a small one until the service has admitted the request by its headers, and the regular one afterwards. If the
// service refuses the request, the body is discarded. Confined to its event loop.
import NIOCore

final class IncomingBody {
    /// The body so far; empty if it is streamed.
    private(set) var bytes = ByteBuffer()
    /// The service's decision about the request; nil until it has decided.
    private(set) var admission: HTTPAdmission?
    private let shared: SharedServerState
    /// This body's share of a budget. It is returned when the last reference to the object goes away.
    private var reservation: BodyReservation
    private var isDropped = false
    /// Called once, when the service has admitted or refused the request.
    var onDecision: (() -> Void)?
    /// The buffer of a body that the service reads while it arrives; otherwise nil.
    private let stream: BodyBuffer?

    /// The limit on the bytes of a streamed body that wait for the service.
    static let streamBytesMax = 64 << 10

    /// `host` is the client's address, to which the bytes are charged until the service admits the request.
    init(shared: SharedServerState, host: String, isStreamed: Bool = false) {
        self.shared = shared
        reservation = BodyReservation(shared.unadmittedBodyBudget, party: host)
        stream = isStreamed ? BodyBuffer(bytesMax: Self.streamBytesMax) : nil
    }

    var isStreamed: Bool { stream != nil }
    /// Whether more of the body may be read now.
    var hasRoom: Bool { stream?.hasRoom ?? true }

    /// Ends a streamed body. A failure tells its reader that the rest will not come.
    func finish(_ outcome: Result<Void, HTTPClientError>) { stream?.finish(outcome) }

    /// Asks the service to admit or refuse the request by its head. `onDecision` must be set first.
    func requestAdmission(_ head: HTTPRequest, _ eventLoop: any EventLoop) {
        let bound = NIOLoopBound(self, eventLoop: eventLoop)
        shared.service.admit(head, on: eventLoop) { admission in
            if eventLoop.inEventLoop {
                bound.value.applyDecision(admission)
            } else {
                eventLoop.execute { bound.value.applyDecision(admission) }
            }
        }
    }

    private func applyDecision(_ decision: HTTPAdmission) {
        guard admission == nil else { return }
        admission = decision
        switch decision {
        case .refused: drop()
        case .admitted(let party, _):
            // Moves the bytes so far to the regular budget. A streamed body reserves its whole buffer.
            let admittedReservation = BodyReservation(shared.bodyBudget, party: party)
            let size = isStreamed ? Self.streamBytesMax : reservation.held
            if admittedReservation.grow(by: size) { reservation = admittedReservation } else { refuseOverBudget() }
        }
        onDecision?()
    }

    /// Appends bytes to the body. Returns a reason to refuse the request if the body exceeds the size limit.
    func append(_ newBytes: ByteBuffer) -> RefusalReason? {
        if isDropped { return nil }
        if let stream {
            stream.push(newBytes)
            return nil
        }
        let limit = shared.configuration.requestBytesMax
        guard bytes.readableBytes + newBytes.readableBytes <= limit else {
            drop()
            return shared.configuration.bodyTooLarge
        }
        guard reservation.grow(by: newBytes.readableBytes) else {
            refuseOverBudget()
            return nil
        }
        if bytes.readableBytes == 0 { bytes = newBytes } else { bytes.writeImmutableBuffer(newBytes) }
        return nil
    }

    /// Tells the service that the server refuses the request.
    func reportRefusal(_ reason: RefusalReason) {
        guard case .admitted(_, let context as any HTTPAdmittedContext) = admission else { return }
        context.refused(status: reason.status)
    }

    /// Refuses a body that does not fit into the budget. The rest of it is read and dropped.
    private func refuseOverBudget() {
        reportRefusal(.bodyBudgetExceeded)
        drop()
        admission = .refused(shared.configuration.errorResponse(for: .bodyBudgetExceeded))
    }

    private func drop() {
        isDropped = true
        finish(.failure(.closed("the request was refused")))
        bytes = ByteBuffer()
        // Replacing the reservation with an empty one returns its bytes to the budget.
        reservation = BodyReservation(shared.unadmittedBodyBudget, party: "")
    }

    /// Adds the body and the service's decision to the request. `wantsMore` is called when the reader of a streamed
    /// body has taken enough of it.
    func attach(to request: inout HTTPRequest, wantsMore: @escaping @Sendable () -> Void) {
        request.body = bytes
        if let stream {
            // A reader that cancels also resumes the connection's reading; the rest of the body is then discarded.
            stream.attach(wantsMore: wantsMore, cancel: wantsMore)
            request.bodyStream = HTTPBodyStream(stream)
        }
        request.reservation = reservation
        if case .admitted(_, let context) = admission { request.context = context }
    }

    /// The error response if the service refused the request or the budget was exceeded; otherwise nil.
    var refusal: HTTPServerResponse? {
        if case .refused(let response) = admission { response } else { nil }
    }
}
