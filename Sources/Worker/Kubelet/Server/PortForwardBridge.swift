// Bridges port-forwarding from WebSocket channels, as the Python and JavaScript clients use them, to the SPDY streams
// of the runtime's streaming server. Each port has two channels (data and errors), and each channel begins with the
// port number.
import PodStreams
import NIOCore
import NetHTTP
import Synchronization

final class PortForwardBridge: Sendable {
    private struct PortStreams: Sendable {
        var port: UInt16
        var data: SPDYStream
        var error: SPDYStream
    }

    private let session: SPDYSession
    private let pairs: [PortStreams]
    /// The number of ports whose connection is still open.
    private let openCount: Mutex<Int>

    /// Opens a data stream and an error stream for each port. Returns nil if the session is already closed.
    init?(_ session: SPDYSession, ports: [UInt16]) {
        var pairs: [PortStreams] = []
        for (i, port) in ports.enumerated() {
            let headers = [("port", String(port)), ("requestid", String(i))]
            guard let error = session.open([("streamtype", "error")] + headers),
                let data = session.open([("streamtype", "data")] + headers)
            else { return nil }
            error.finishSending()
            pairs.append(PortStreams(port: port, data: data, error: error))
        }
        self.session = session
        self.pairs = pairs
        openCount = Mutex(pairs.count)
    }

    /// Connects the client's WebSocket to the streams, and forwards data until all of them have ended.
    func join(_ channels: ChannelSocket) {
        let (session, pairs, socket) = (session, pairs, channels.socket)
        socket.onClose { _ in session.close() }
        for (i, pair) in pairs.enumerated() {
            let (dataChannel, errorChannel) = (UInt8(truncatingIfNeeded: i * 2), UInt8(truncatingIfNeeded: i * 2 + 1))
            var portBytes = ByteBuffer()
            portBytes.writeInteger(pair.port, endianness: .little)
            channels.send(portBytes, on: dataChannel)
            channels.send(portBytes, on: errorChannel)
            pair.error.onReceive { channels.send($0, on: errorChannel) }
            pair.data.onReceive { bytes in
                channels.send(bytes, on: dataChannel)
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
        let isLast = openCount.withLock { count in
            count -= 1
            return count == 0
        }
        guard isLast else { return }
        if pairs.contains(where: \.data.isCut) {
            socket.close(code: WebSocketConnection.internalError)
        } else {
            socket.close()
        }
        session.close()
    }
}
