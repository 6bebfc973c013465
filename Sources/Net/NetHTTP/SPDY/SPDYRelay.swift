// Passes the SPDY session of a remote command on, and reports in the session if it is cut. SPDY clients take a lost
// connection for the end of all streams, and an error stream without data for a success. So the relay passes only whole
// frames to the client, and keeps a last frame for the error stream ready until the server has used that stream.
import NIOCore
import Synchronization

final class SPDYRelay: Sendable {
    private struct State {
        /// Reads the client's frames until it has opened the error stream; nil afterwards.
        var search: (decoder: SPDYDecoder, coder: SPDYHeaderCoder)?
        var errorStream: UInt32?
        /// The beginning of a frame from the server.
        var incomplete = ByteBuffer()
    }

    private let client: RawConnection
    private let failure: ByteBuffer
    private let state: Mutex<State>

    private init(_ client: RawConnection, _ failure: ByteBuffer) {
        self.client = client
        self.failure = failure
        state = Mutex(State(search: SPDYHeaderCoder().map { (SPDYDecoder(), $0) }))
    }

    /// Joins the connections. The client gets `failure` on its error stream if the session ends without a result.
    static func join(_ client: RawConnection, to server: RawConnection, failure: ByteBuffer) {
        let relay = SPDYRelay(client, failure)
        client.forward(to: server) { bytes in
            relay.findErrorStream(in: bytes)
            return bytes
        }
        server.forward(to: client) { relay.wholeFrames(after: $0) }
    }

    private func findErrorStream(in bytes: ByteBuffer) {
        state.withLock { state in
            guard let coder = state.search?.coder else { return }
            state.search?.decoder.feed(bytes)
            do {
                while let frame = try state.search?.decoder.next() {
                    guard case .synStream(let id, _, let block) = frame,
                        try coder.decompress(block).contains(where: { $0 == ("streamtype", "error") })
                    else { continue }
                    (state.search, state.errorStream) = (nil, id)
                    var lastFrame = ByteBuffer()
                    lastFrame.writeSPDY(.data(stream: id, isLast: true, failure))
                    client.setLastWords(lastFrame)
                }
            } catch {
                // The server gets the same bytes, and refuses them.
                state.search = nil
            }
        }
    }

    /// Returns the frames that `bytes` completes.
    private func wholeFrames(after bytes: ByteBuffer) -> ByteBuffer {
        state.withLock { state in
            var input = exchange(&state.incomplete, with: ByteBuffer())
            if input.readableBytes == 0 { input = bytes } else { input.writeImmutableBuffer(bytes) }
            var rest = input
            while let dataStream = rest.skipSPDYFrame() {
                guard dataStream == state.errorStream else { continue }
                state.errorStream = nil
                client.setLastWords(nil)
            }
            guard rest.readableBytes < input.readableBytes else {
                state.incomplete = input
                return ByteBuffer()
            }
            state.incomplete = ByteBuffer(bytes: rest.readableBytesView)
            input.moveWriterIndex(to: rest.readerIndex)
            return input
        }
    }
}
