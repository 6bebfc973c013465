// Translates channel protocols that kubelets do not support: commands over base64 channels become binary ones, and
// port-forwarding over channels becomes SPDY streams. Bytes pass at the speed of the slower side, without a buffer.
import API
import NIOCore
import NetHTTP
import Synchronization

enum ChannelBridge {
    /// Maps each client subprotocol for remote commands to the subprotocol that is used with the kubelet.
    static let commands = [
        "": "channel.k8s.io", "base64.channel.k8s.io": "channel.k8s.io", "v4.base64.channel.k8s.io": "v4.channel.k8s.io"
    ]
    static let forwards = ["v4.channel.k8s.io", "v4.base64.channel.k8s.io", ""]

    /// Joins a client's command session to the kubelet's.
    static func join(_ client: WebSocketConnection, _ codec: ChannelCodec, _ kubelet: WebSocketConnection) {
        client.onClose { _ in kubelet.close() }
        kubelet.onClose { code in client.close(code: code == 1006 ? 1011 : code) }
        let binary = ChannelCodec("")
        client.onMessage { message, _ in
            guard let (channel, bytes) = codec.decode(message) else { return }
            binary.send(bytes, on: channel, to: kubelet)
            hold(client, whileFull: kubelet)
        }
        kubelet.onMessage { message, _ in
            guard let (channel, bytes) = binary.decode(message) else { return }
            codec.send(bytes, on: channel, to: client)
            hold(kubelet, whileFull: client)
        }
    }

    private static func hold(_ reader: WebSocketConnection, whileFull writer: WebSocketConnection) {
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
    static func forward(
        _ client: WebSocketConnection, _ codec: ChannelCodec, _ ports: [UInt16], _ kubelet: SPDYSession
    ) {
        client.onClose { _ in kubelet.close() }
        kubelet.onClose { client.close() }
        var streams: [SPDYStream] = []
        let open = Countdown(from: 2 * ports.count) { client.close() }
        for (index, port) in ports.enumerated() {
            // The first bytes of each channel are its port, in little-endian order.
            var number = ByteBuffer()
            number.writeInteger(port, endianness: .little)
            for offset in 0...1 {
                codec.send(number, on: UInt8(2 * index + offset), to: client)
            }
            let head = [("port", "\(port)"), ("requestid", "\(index)")]
            guard let errors = kubelet.open([("streamtype", "error")] + head),
                let data = kubelet.open([("streamtype", "data")] + head)
            else { return client.close(code: 1011) }
            errors.finishSending()
            pass(errors, to: client, codec, UInt8(2 * index + 1), kubelet)
            pass(data, to: client, codec, UInt8(2 * index), kubelet)
            for stream in [errors, data] { stream.onEnd { open.step() } }
            streams.append(data)
        }
        let inputs = streams
        client.onMessage { message, _ in
            guard let (channel, bytes) = codec.decode(message), channel % 2 == 0, channel / 2 < inputs.count,
                bytes.readableBytes > 0
            else { return }
            inputs[Int(channel / 2)].send(bytes)
            guard !kubelet.isWritable else { return }
            client.pauseReading()
            kubelet.onWritable { client.resumeReading() }
        }
    }

    private static func pass(
        _ stream: SPDYStream, to client: WebSocketConnection, _ codec: ChannelCodec, _ channel: UInt8,
        _ kubelet: SPDYSession
    ) {
        stream.onReceive { bytes in
            codec.send(bytes, on: channel, to: client)
            guard !client.isWritable else { return }
            kubelet.pauseReading()
            client.onWritable { kubelet.resumeReading() }
        }
    }
}

/// Runs a closure after the last of several steps.
private final class Countdown: Sendable {
    private let left: Atomic<Int>
    private let atEnd: @Sendable () -> Void

    init(from count: Int, _ atEnd: @escaping @Sendable () -> Void) {
        left = Atomic(count)
        self.atEnd = atEnd
    }

    func step() {
        if left.wrappingSubtract(1, ordering: .relaxed).newValue == 0 { atEnd() }
    }
}
