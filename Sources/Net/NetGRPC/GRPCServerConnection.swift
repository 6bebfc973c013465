// One connection of the gRPC server: it makes a call of each HTTP/2 stream, and refuses new calls when the server stops
// or the client's certificate has expired. Confined to its event loop.
import NIOCore
import NIOHPACK
import NetHTTP2
import NetPKI
import Synchronization

final class GRPCServerConnection: HTTP2Service {
    /// Fired into each connection's pipeline when the server stops.
    struct Stopping: Sendable {}

    let configuration: GRPCServerConfiguration
    let service: any GRPCService
    let clientCertificate: ClientCertificate?
    /// The total size of the buffered bodies of requests that are not gRPC.
    var plainBodyBytes = 0
    private var http2: HTTP2Connection?
    private var channel: (any Channel)?
    /// Wakes the event loop once for all calls of this connection that send from other threads.
    private var outbox: GRPCOutbox?
    /// The timer that closes a connection whose client does not start speaking HTTP/2.
    private var timeoutTask: Scheduled<Void>?

    private init(
        _ configuration: GRPCServerConfiguration, _ service: any GRPCService, _ certificate: ClientCertificate?
    ) {
        self.configuration = configuration
        self.service = service
        clientCertificate = certificate
    }

    /// The channel handler of a new connection.
    static func handler(
        _ configuration: GRPCServerConfiguration, _ service: any GRPCService, _ certificate: ClientCertificate?
    ) -> HTTP2Connection {
        var settings = HTTP2ServerSettings(
            streamsMax: configuration.streamsMax, streamWindowBytes: configuration.windowBytes,
            connectionWindowBytes: max(configuration.windowBytes, 1 << 20) * 4, headerBytesMax: 64 << 10,
            controlFramesMax: configuration.controlFramesMax, batchBytes: GRPCServer.unsentBytesMax)
        if let traffic = configuration.traffic {
            settings.onTraffic = { received, sent in
                traffic.receivedBytes.wrappingAdd(received, ordering: .relaxed)
                traffic.sentBytes.wrappingAdd(sent, ordering: .relaxed)
            }
        }
        return HTTP2Connection(settings, service: GRPCServerConnection(configuration, service, certificate))
    }

    /// Whether the connection holds more bytes for its client than `waitingBytesMax` allows.
    var isOverBufferLimit: Bool { (http2?.waitingBytes ?? 0) + plainBodyBytes > configuration.waitingBytesMax }

    func handle(_ event: HTTP2Event) {
        switch event {
        case .began(let connection, let context):
            let channel = context.channel
            (http2, self.channel, outbox) = (connection, channel, GRPCOutbox(context.eventLoop))
            timeoutTask = context.eventLoop.scheduleTask(in: configuration.handshakeTimeout) {
                channel.close(promise: nil)
            }
        // This is the HTTP/2 handshake: the client has sent its preface and settings.
        case .handshakeCompleted: timeoutTask.take()?.cancel()
        case .failed(let error): configuration.refused(address(of: channel), "\(error.code): \(error.reason)")
        case .user(is Stopping):
            http2?.sendGoAway()
            http2?.refusesStreams = true
        case .ended:
            timeoutTask.take()?.cancel()
            (http2, channel) = (nil, nil)
        case .user, .idle, .pingAnswered: break
        }
    }

    func open(_ stream: HTTP2Stream, _ fields: HPACKHeaders) {
        guard let outbox else { return stream.reset(.refusedStream) }
        if let clientCertificate, clientCertificate.trustedUntil < configuration.clock() {
            // The client will reconnect, and the new handshake checks its certificate.
            // Clients number their streams in steps of 2, so this names the previous stream as the last one served.
            http2?.sendGoAway(lastStream: max(stream.id, 2) - 2)
            http2?.refusesStreams = true
            return stream.reset(.refusedStream)
        }
        let call = GRPCServerStream(stream, self, outbox)
        stream.handler = call
        // Takes effect once the response is complete: the client is then asked to stop sending.
        stream.dropRestOfInput()
        call.begin(fields)
    }
}
