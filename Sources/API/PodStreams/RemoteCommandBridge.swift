// Translates exec and attach sessions from WebSocket to SPDY. Clients use numbered channels: 0 stdin, 1 stdout, 2
// stderr, 3 error and 4 resize; v5 adds 255, which closes the channel named in the message. The runtime is reached over
// SPDY, because only that can half-close stdin, which `echo x | kubectl exec -i` needs in order to end.
import API
import NIOCore
import NetHTTP
import Synchronization

/// One remote command between a client's WebSocket and the runtime's SPDY session.
package final class RemoteCommandBridge: Sendable {
    package typealias Streams = (stdin: Bool, stdout: Bool, stderr: Bool, tty: Bool)

    private enum Channel {
        static let stdin: UInt8 = 0, stdout: UInt8 = 1, stderr: UInt8 = 2, error: UInt8 = 3, resize: UInt8 = 4,
            close: UInt8 = 255
    }
    /// The limit for the buffered error stream, which carries only a small Status. Further data is dropped.
    private static let statusBytesMax = 64 << 10

    private struct State {
        /// The output and error channels whose streams have not ended yet.
        var openChannels: Set<UInt8>
        /// The bytes of the error stream so far: the command's result as a Status in JSON.
        var status = ByteBuffer()
    }

    private let session: SPDYSession
    private let version: RemoteCommandProtocol
    private let error: SPDYStream
    private let stdin: SPDYStream?
    private let resize: SPDYStream?
    private let outputs: [(channel: UInt8, stream: SPDYStream)]
    private let state: Mutex<State>

    /// Opens the streams that `options` asks for. Returns nil if the session is already closed.
    package init?(_ session: SPDYSession, _ options: Streams, _ version: RemoteCommandProtocol) {
        func open(_ type: String, _ isWanted: Bool) -> SPDYStream? {
            isWanted ? session.open([("streamtype", type)]) : nil
        }
        guard let error = open("error", true) else { return nil }
        self.session = session
        self.version = version
        self.error = error
        stdin = open("stdin", options.stdin)
        var outputs: [(channel: UInt8, stream: SPDYStream)] = []
        if let stream = open("stdout", options.stdout) { outputs.append((Channel.stdout, stream)) }
        if let stream = open("stderr", options.stderr && !options.tty) { outputs.append((Channel.stderr, stream)) }
        resize = open("resize", options.tty)
        self.outputs = outputs
        state = Mutex(State(openChannels: Set(outputs.map(\.channel) + [Channel.error])))
    }

    /// Connects the client's WebSocket to the streams, and forwards data until the session ends.
    package func join(_ channels: ChannelSocket) {
        let socket = channels.socket
        // Send an empty message to tell the client that the session is established.
        channels.send(ByteBuffer(), on: outputs.first?.channel ?? Channel.error)
        socket.onClose { [session] _ in session.close() }
        for (channel, stream) in outputs {
            stream.onReceive { [session] bytes in
                channels.send(bytes, on: channel)
                guard !socket.isWritable else { return }
                session.pauseReading()
                socket.onWritable { session.resumeReading() }
            }
            stream.onEnd { self.ended(channel, channels) }
        }
        error.onReceive { bytes in
            self.state.withLock { state in
                var bytes = bytes
                if state.status.readableBytes < Self.statusBytesMax { state.status.writeBuffer(&bytes) }
            }
        }
        error.onEnd { self.ended(Channel.error, channels) }
        channels.onMessage { channel, bytes in self.received(channel, bytes, socket) }
    }

    // MARK: from the client

    private func received(_ channel: UInt8, _ bytes: ByteBuffer, _ socket: WebSocketConnection) {
        var rest = bytes
        switch channel {
        case Channel.stdin: if rest.readableBytes > 0 { stdin?.send(rest) }
        case Channel.resize: resize?.send(rest)
        case Channel.close where version == .v5:
            if let closed: UInt8 = rest.readInteger(), closed == Channel.stdin { stdin?.finishSending() }
        default: break
        }
        guard !session.isWritable else { return }
        socket.pauseReading()
        session.onWritable { socket.resumeReading() }
    }

    // MARK: from the runtime

    /// Records the end of a stream. After the last one it sends the command's result and closes the session, so that no
    /// output is lost.
    private func ended(_ channel: UInt8, _ channels: ChannelSocket) {
        let status = state.withLock { state -> ByteBuffer? in
            guard state.openChannels.remove(channel) != nil, state.openChannels.isEmpty else { return nil }
            return state.status
        }
        guard let status else { return }
        let outcome = status.readableBytes > 0 ? Self.outcome(status, in: version) : Self.cutOutcome(in: version)
        if outcome.readableBytes > 0 { channels.send(outcome, on: Channel.error) }
        channels.socket.close()
        session.close()
    }

    /// What the error channel carries if the session has ended without the command's result. Clients take an empty
    /// error channel for a success.
    package static func cutOutcome(in version: RemoteCommandProtocol) -> ByteBuffer {
        let status: JSON = [
            "metadata": [:], "status": "Failure", "reason": "InternalError", "code": 500,
            "message": "the connection to the container was lost before the command had ended"
        ]
        return outcome(ByteBuffer(bytes: status.serialized()), in: version)
    }

    private static func outcome(_ status: ByteBuffer, in version: RemoteCommandProtocol) -> ByteBuffer {
        version.hasStatus ? status : message(of: status)
    }

    /// Converts a Status for the v1 protocols, which send nothing for a success and only the message for a failure.
    private static func message(of status: ByteBuffer) -> ByteBuffer {
        do throws(JSONError) {
            let json = try JSON.parse(Array(status.readableBytesView))
            return json["status"]?.string == "Success"
                ? ByteBuffer() : ByteBuffer(string: json["message"]?.string ?? "")
        } catch {
            return status
        }
    }
}
