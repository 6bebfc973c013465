// A network cable with loss and delay between two devices, for kernels without netem. Frames pass with their offload
// header (`PACKET_VNET_HDR`), so that checksums and segments that the kernel has put off stay right. Frames keep their
// order. It runs until it is killed.
import CLinux
import Glibc
import System

package struct Wire {
    private let delay: Int
    private let jitter: Int
    private let loss: Int

    /// Each frame takes `delay` milliseconds, give or take `jitter`, and `loss` percent of them are lost.
    package init(delay: Int, jitter: Int, loss: Int) { (self.delay, self.jitter, self.loss) = (delay, jitter, loss) }

    package func run(between one: String, and other: String) throws {
        let ends = [try WireEnd(one), try WireEnd(other)]
        var lanes = [WireLane(), WireLane()]
        while true {
            let now = monotonicMilliseconds()
            for side in 0...1 { lanes[side].deliver(to: ends[1 - side], now) }
            let next = lanes.compactMap(\.nextDue).min().map { max(0, $0 - now) }
            var polls = ends.map { pollfd(fd: $0.socket, events: Int16(POLLIN), revents: 0) }
            guard poll(&polls, 2, Int32(next ?? -1)) >= 0 || errno == EINTR else { throw FileError("poll", one) }
            for side in 0...1 where polls[side].revents != 0 {
                while let frame = ends[side].read() {
                    if Int.random(in: 0..<100) < loss { continue }
                    let wait = jitter == 0 ? delay : delay + Int.random(in: -jitter...jitter)
                    lanes[side].add(frame, due: monotonicMilliseconds() + wait)
                }
            }
        }
    }
}

/// Frames on their way in one direction.
private struct WireLane {
    /// More are lost, as in a full queue.
    static let framesMax = 20_000
    private var frames: [(due: Int, bytes: [UInt8])] = []
    private var first = 0

    var nextDue: Int? { first < frames.count ? frames[first].due : nil }

    mutating func add(_ bytes: [UInt8], due: Int) {
        guard frames.count - first < Self.framesMax else { return }
        frames.append((max(due, frames.last?.due ?? 0), bytes))
    }

    mutating func deliver(to end: WireEnd, _ now: Int) {
        while first < frames.count, frames[first].due <= now {
            end.write(frames[first].bytes)
            frames[first].bytes = []
            first += 1
        }
        guard first > 1000 || first == frames.count else { return }
        frames.removeFirst(first)
        first = 0
    }
}

/// A socket that sees every frame of a device.
private struct WireEnd {
    private static let frameBytesMax = 10 + 18 + 65_536
    /// `ETH_P_ALL`, `SOL_PACKET`, `PACKET_VNET_HDR`, `PACKET_IGNORE_OUTGOING`
    private static let (allProtocols, packetLevel, offloadHeader, ignoreOwn) = (
        UInt16(3), Int32(263), Int32(15), Int32(23)
    )
    let socket: Int32

    init(_ device: String) throws {
        let index = if_nametoindex(device)
        guard index != 0 else { throw FileError("find", device) }
        socket = Glibc.socket(AF_PACKET, Int32(SOCK_RAW.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard socket >= 0 else { throw FileError("create", "a packet socket") }
        for option in [Self.offloadHeader, Self.ignoreOwn] {
            var yes: Int32 = 1
            guard setsockopt(socket, Self.packetLevel, option, &yes, 4) == 0 else {
                throw FileError("set", "option \(option) of a packet socket")
            }
        }
        // `struct sockaddr_ll`: family, protocol, device, then fields that binding ignores.
        var address = [UInt8](repeating: 0, count: 20)
        withUnsafeBytes(of: sa_family_t(AF_PACKET)) { address.replaceSubrange(0..<2, with: $0) }
        withUnsafeBytes(of: Self.allProtocols.bigEndian) { address.replaceSubrange(2..<4, with: $0) }
        withUnsafeBytes(of: Int32(index)) { address.replaceSubrange(4..<8, with: $0) }
        let bound = address.withUnsafeBytes { bytes in
            bytes.baseAddress.map { bind(socket, $0.assumingMemoryBound(to: sockaddr.self), 20) } ?? -1
        }
        guard bound == 0 else { throw FileError("bind to", device) }
    }

    /// The next frame with its header; nil when there is none now.
    func read() -> [UInt8]? {
        withUnsafeTemporaryAllocation(byteCount: Self.frameBytesMax, alignment: 8) { buffer in
            let count = recv(socket, buffer.baseAddress, buffer.count, Int32(MSG_DONTWAIT))
            return count > 0 ? [UInt8](buffer[..<count]) : nil
        }
    }

    /// A frame that the device does not take is lost, as on a wire.
    func write(_ frame: [UInt8]) { _ = send(socket, frame, frame.count, 0) }
}
