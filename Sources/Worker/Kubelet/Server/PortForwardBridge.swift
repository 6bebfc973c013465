// Bridges port-forwarding from WebSocket channels, as the Python and JavaScript clients use them, to the SPDY streams
// of the runtime's streaming server. Each port has two channels (data and errors), and each channel begins with the
// port number.
import NIOCore
import NetHTTP
import Synchronization

final class PortForwardBridge: Sendable {
    private struct Pair: Sendable {
        var port: UInt16
        var data: SPDYStream
        var error: SPDYStream
    }

    private let session: SPDYSession
    private let pairs: [Pair]
    /// The number of ports whose connection is still open.
    private let open: Mutex<Int>

    /// Opens a data stream and an error stream for each port. Returns nil if the session is already closed.
    init?(_ session: SPDYSession, ports: [UInt16]) {
        var pairs: [Pair] = []
        for (i, port) in ports.enumerated() {
            let place = [("port", String(port)), ("requestid", String(i))]
            guard let error = session.open([("streamtype", "error")] + place),
                let data = session.open([("streamtype", "data")] + place)
            else { return nil }
            error.finishSending()
            pairs.append(Pair(port: port, data: data, error: error))
        }
        self.session = session
        self.pairs = pairs
        open = Mutex(pairs.count)
    }

    /// Connects the client's WebSocket to the streams, and forwards data until all of them have ended.
    func join(_ channels: ChannelSocket) {
        let (session, pairs, socket) = (session, pairs, channels.socket)
        socket.onClose { _ in session.close() }
        for (i, pair) in pairs.enumerated() {
            let (data, error) = (UInt8(truncatingIfNeeded: i * 2), UInt8(truncatingIfNeeded: i * 2 + 1))
            var number = ByteBuffer()
            number.writeInteger(pair.port, endianness: .little)
            channels.send(number, on: data)
            channels.send(number, on: error)
            pair.error.onReceive { channels.send($0, on: error) }
            pair.data.onReceive { bytes in
                channels.send(bytes, on: data)
                guard !socket.isWritable else { return }
                session.pauseReading()
                socket.onWritable { session.resumeReading() }
            }
            pair.data.onEnd { self.ended(socket) }
        }
        channels.onMessage { channel, bytes in
            let i = Int(channel) / 2
            guard channel % 2 == 0, pairs.indices.contains(i), bytes.readableBytes > 0 else { return }
            pairs[i].data.send(bytes)
            guard !session.isWritable else { return }
            socket.pauseReading()
            session.onWritable { socket.resumeReading() }
        }
    }

    private func ended(_ socket: WebSocketConnection) {
        let isLast = open.withLock { open in
            open -= 1
            return open == 0
        }
        guard isLast else { return }
        socket.close()
        session.close()
    }
}
