// Translates channel protocols that kubelets do not support: commands over base64 channels become binary ones, and
// port-forwarding over channels becomes SPDY streams. Bytes pass at the speed of the slower side, without a buffer.
import API
import NIOCore
import NetHTTP
import PodStreams
import Synchronization

enum ChannelBridge {
    /// Maps each client subprotocol for remote commands to the subprotocol that is used with the kubelet.
    static let kubeletCommandProtocols = [
        "": "channel.k8s.io", "base64.channel.k8s.io": "channel.k8s.io", "v4.base64.channel.k8s.io": "v4.channel.k8s.io"
    ]
    /// The client subprotocols for port-forwarding over channels; "" stands for a client that offers none.
    static let portForwardProtocols = ["v4.channel.k8s.io", "v4.base64.channel.k8s.io", ""]

    /// A WebSocket close code (RFC 6455 §7.4.1) that is only reported locally, and must never be sent.
    private static let abnormalClosure: UInt16 = 1006
    static let internalError = WebSocketConnection.internalError

    /// Joins a client's command session to the kubelet's.
    static func join(_ channels: ChannelSocket, _ kubelet: WebSocketConnection) {
        let client = channels.socket
        client.onClose { _ in kubelet.close() }
        kubelet.onClose { code in client.close(code: code == abnormalClosure ? internalError : code) }
        let kubeletChannels = ChannelSocket(socket: kubelet, isText: false)
        channels.onMessage { channel, bytes in
            kubeletChannels.send(bytes, on: channel)
            pause(client, whileFull: kubelet)
        }
        kubeletChannels.onMessage { channel, bytes in
            channels.send(bytes, on: channel)
            pause(kubelet, whileFull: client)
        }
    }

    private static func pause(_ reader: WebSocketConnection, whileFull writer: WebSocketConnection) {
        guard !writer.isWritable else { return }
        reader.pauseReading()
        writer.onWritable { reader.resumeReading() }
    }

    /// The ports of a port-forward request; throws if one is invalid.
    static func ports(_ values: [String]) throws(StatusError) -> [UInt16] {
        var ports: [UInt16] = []
        for text in values.flatMap({ $0.split(separator: ",", omittingEmptySubsequences: false) }) {
            guard let port = UInt16(text), port > 0 else {
                throw Status.badRequest("unable to parse \(Go.quote(String(text))) as a port")
            }
            ports.append(port)
        }
        // The channel number is one byte, and each port has two channels.
        guard !ports.isEmpty, ports.count <= 100 else {
            throw Status.badRequest("query parameter \"ports\" is required, with at most 100 ports")
        }
        return ports
    }

    /// Joins a client's channels, two for each port (data, errors), to streams of the kubelet's session.
    static func forward(_ channels: ChannelSocket, _ ports: [UInt16], _ kubelet: SPDYSession) {
        let client = channels.socket
        client.onClose { _ in kubelet.close() }
        kubelet.onClose { client.close() }
        var streams: [SPDYStream] = []
        let openStreams = Countdown(from: 2 * ports.count) { client.close() }
        for (index, port) in ports.enumerated() {
            // The first bytes of each channel are its port, in little-endian order.
            var number = ByteBuffer()
            number.writeInteger(port, endianness: .little)
            for offset in 0...1 {
                channels.send(number, on: UInt8(2 * index + offset))
            }
            let streamHeaders = [("port", "\(port)"), ("requestid", "\(index)")]
            guard let errors = kubelet.open([("streamtype", "error")] + streamHeaders),
                let data = kubelet.open([("streamtype", "data")] + streamHeaders)
            else { return client.close(code: internalError) }
            // Only the kubelet writes to the error stream.
            errors.finishSending()
            relay(errors, to: channels, UInt8(2 * index + 1), kubelet)
            relay(data, to: channels, UInt8(2 * index), kubelet)
            errors.onEnd { openStreams.decrement() }
            data.onEnd { if data.isCut { client.close(code: internalError) } else { openStreams.decrement() } }
            streams.append(data)
        }
        let dataStreams = streams
        channels.onMessage { channel, bytes in
            guard channel % 2 == 0, channel / 2 < dataStreams.count, bytes.readableBytes > 0 else { return }
            dataStreams[Int(channel / 2)].send(bytes)
            guard !kubelet.isWritable else { return }
            client.pauseReading()
            kubelet.onWritable { client.resumeReading() }
        }
    }

    private static func relay(_ stream: SPDYStream, to client: ChannelSocket, _ channel: UInt8, _ kubelet: SPDYSession)
    {
        stream.onReceive { bytes in
            client.send(bytes, on: channel)
            guard !client.socket.isWritable else { return }
            kubelet.pauseReading()
            client.socket.onWritable { kubelet.resumeReading() }
        }
    }
}

/// Runs a closure after the last of several steps.
private final class Countdown: Sendable {
    private let remaining: Atomic<Int>
    private let onZero: @Sendable () -> Void

    init(from count: Int, _ onZero: @escaping @Sendable () -> Void) {
        remaining = Atomic(count)
        self.onZero = onZero
    }

    func decrement() {
        if remaining.wrappingSubtract(1, ordering: .relaxed).newValue == 0 { onZero() }
    }
}
