// Builds the pipeline of an accepted connection: TLS, then HTTP/1.1 or HTTP/2 by ALPN. It must never leave a connection
// without a timer: a handshake that does not end is closed.
import Logging
import NIOCore
import NIOHTTP1
import NIOSSL
import NIOTLS
import NetHTTP2
import NetPKI

enum ServerPipeline {
    /// Sets up the pipeline of a newly accepted channel. Must be called on its event loop.
    static func configure(_ channel: any Channel, shared: SharedServerState) throws {
        let address = channel.remoteAddress.map(formatAddress) ?? ""
        let pipeline = channel.pipeline.syncOperations
        let connection = ServerConnectionState(
            shared: shared, remoteAddress: address, isSecure: shared.configuration.tls != nil)
        guard let tls = shared.configuration.tls else { return try addHTTP1(pipeline, connection) }
        // `verdict` receives the result of verifying the client's certificate.
        let (handler, verdict) = tls.makeHandler()
        try pipeline.addHandler(handler)
        try pipeline.addHandler(TLSNegotiation(connection: connection, tls: tls, handler: handler, verdict: verdict))
    }

    static func addHTTP1(_ pipeline: ChannelPipeline.SynchronousOperations, _ connection: ServerConnectionState) throws
    {
        var limits = NIOHTTPDecoderLimitConfiguration()
        limits.maxHeaderFieldSize = connection.shared.configuration.headerBytesMax
        limits.maxHeaderListSize = connection.shared.configuration.headerBytesMax
        limits.maxHeaderFieldCount = connection.shared.configuration.headerFieldsMax
        let decoder = HTTPRequestDecoder(leftOverBytesStrategy: .forwardBytes, limitConfiguration: limits)
        let handler = HTTP1ServerHandler(connection: connection)
        try pipeline.addHandler(HTTP1ReadObserver(handler: handler))
        try pipeline.addHandler(ByteToMessageHandler(decoder))
        try pipeline.addHandler(handler)
    }
}

/// Waits for the TLS handshake, reads the result of verifying the client's certificate, and installs the negotiated
/// protocol.
final class TLSNegotiation: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = NIOAny

    private let connection: ServerConnectionState
    private let tls: ServerTLS
    private let handler: NIOSSLServerHandler
    private let verdict: PeerVerification
    private var timer: PhaseTimer?

    init(connection: ServerConnectionState, tls: ServerTLS, handler: NIOSSLServerHandler, verdict: PeerVerification) {
        self.connection = connection
        self.tls = tls
        self.handler = handler
        self.verdict = verdict
    }

    func handlerAdded(context: ChannelHandlerContext) {
        let channel = context.channel
        timer = PhaseTimer(eventLoop: context.eventLoop) { channel.close(promise: nil) }
        timer?.start(connection.shared.configuration.headerTimeout)
    }

    func handlerRemoved(context: ChannelHandlerContext) { timer?.stop() }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .some(.handshakeCompleted(let negotiatedProtocol)) = event as? TLSUserEvent else {
            return context.fireUserInboundEventTriggered(event)
        }
        tls.completeVerification(verdict, handler)
        connection.clientCertificate = verdict.certificate
        connection.clientCertificateFailure = verdict.failure
        do {
            if negotiatedProtocol == "h2" {
                try context.pipeline.syncOperations.addHandler(
                    HTTP2ServerConnection.handler(connection, on: context.eventLoop))
            } else {
                try ServerPipeline.addHTTP1(context.pipeline.syncOperations, connection)
            }
            context.pipeline.syncOperations.removeHandler(self, promise: nil)
        } catch {
            context.close(promise: nil)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        connection.shared.logger.debug(
            "TLS handshake failed", metadata: ["peer": "\(connection.remoteAddress)", "error": "\(error)"])
        context.close(promise: nil)
    }
}
