// SPDY inside a WebSocket, as kubectl forwards ports.
import NIOCore
import NetHTTP

package enum SPDYTunnel {
    package static let subprotocol: String = "SPDY/3.1+portforward.k8s.io"

    /// Copies bytes in both directions without translation: the WebSocket messages carry the SPDY stream.
    package static func join(_ socket: WebSocketConnection, _ runtime: RawConnection) {
        socket.onClose { _ in runtime.close() }
        runtime.onInputClosed { runtime.isCut ? socket.close(code: WebSocketConnection.internalError) : socket.close() }
        socket.onMessage { bytes, _ in
            runtime.send(bytes)
            guard !runtime.isWritable else { return }
            socket.pauseReading()
            runtime.onWritable { socket.resumeReading() }
        }
        // This closure causes no leak, because the connection releases its callbacks when it closes.
        runtime.onReceive { bytes in
            socket.send(binary: bytes)
            guard !socket.isWritable else { return }
            runtime.pauseReading()
            socket.onWritable { runtime.resumeReading() }
        }
    }
}
