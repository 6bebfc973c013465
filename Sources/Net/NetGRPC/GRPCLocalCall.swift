// An in-process gRPC call, for gateways that translate other protocols into gRPC. To the service it looks like a call
// from the network, so the service needs no second implementation. Responses are queued until the owner takes them, and
// count as unread until then.
import NIOCore
import NIOHPACK
import NetPKI

/// The client's side of a call. Confined to the event loop on which it is made.
package final class GRPCLocalCall: GRPCServerTransport {
    package enum Answer { case message([UInt8]), end(GRPCStatus) }

    private var waiting = CircularBuffer<GRPCServerOutgoing>()
    private var call: GRPCServerCall?
    /// Whether `next` is running. The service may send more from within it, but the owner must get the older answer
    /// first.
    private var isInNext = false
    private let onAnswer: () -> Void

    /// `path`: `/package.Service/Method`. `onAnswer` is called when `next` may have something new; the owner then takes
    /// answers until there is none.
    package init(
        path: String, clientCertificate: ClientCertificate?, eventLoop: any EventLoop,
        onAnswer: @escaping () -> Void
    ) {
        self.onAnswer = onAnswer
        call = GRPCServerCall(
            path: path, fields: HPACKHeaders(), deadline: nil, clientCertificate: clientCertificate,
            outbox: GRPCOutbox(eventLoop), stream: NIOLoopBound(self, eventLoop: eventLoop))
    }

    /// Gives the service the whole request.
    package func begin(_ service: any GRPCService, _ messages: [[UInt8]]) {
        guard let call else { return }
        service.handle(call)
        for message in messages { call.received(message) }
        call.inputEnded()
    }

    /// Takes the next message or the final status; nil if nothing has arrived. Nothing follows the status.
    package func next() -> Answer? {
        guard let call, !waiting.isEmpty else { return nil }
        isInNext = true
        defer { isInNext = false }
        switch waiting.removeFirst() {
        case .message(let message):
            // Tells the service that these bytes are read, so that it may send more.
            call.accepted(message.count)
            return .message(message.serialized)
        case .finish(let status, _):
            cancel()
            return .end(status)
        }
    }

    /// Ends the call, because the client is gone or has received everything. Further calls do nothing.
    package func cancel() {
        let endedCall = call
        call = nil
        waiting = []
        endedCall?.closed()
    }

    /// Queues the service's messages and status. The call invokes this and the two functions below.
    func perform(_ operations: [GRPCServerOutgoing]) {
        guard call != nil else { return }
        waiting.append(contentsOf: operations)
        if !isInNext { onAnswer() }
    }

    /// Ends the call for the service at once, because the owner may never read the end.
    func abort() {
        guard let call, !call.isClosed else { return }
        waiting = [.finish(GRPCStatus(.resourceExhausted, "the answer is not read"), [])]
        call.closed()
        if !isInNext { onAnswer() }
    }

    /// Does nothing, because `begin` passes the whole request at once.
    func readIfNeeded() {}
}
