// A minimal rtnetlink client: builds requests (links, addresses, neighbours, forwarding entries, routes), sends them
// and parses the replies. The socket is synchronous and belongs to its caller. Reply lengths are checked, an error
// code is thrown, and a list that changed while the kernel sent it is read again.
import CLinux
import Glibc

/// A request that the kernel refused, and its error number.
package struct NetlinkError: Error, Sendable, Hashable, CustomStringConvertible {
    package var request: String
    package var errno: Int32
    package var description: String { "\(request): \(String(cString: strerror(errno)))" }
}

/// The bytes of one netlink request, with attributes appended.
struct NetlinkRequest {
    var type: UInt16
    var flags: UInt16
    private(set) var payload: [UInt8] = []

    init(type: Int, flags: Int) {
        self.type = UInt16(type)
        self.flags = UInt16(flags) | UInt16(NLM_F_REQUEST) | UInt16(NLM_F_ACK)
    }

    /// Appends the bytes of a C structure, such as `ifinfomsg`, which precedes the attributes.
    mutating func append<T>(structure: T) { withUnsafeBytes(of: structure) { payload += $0 } }

    /// Appends an attribute: its 16-bit length and type, and its value padded to a multiple of 4 bytes.
    mutating func attribute(_ type: Int, _ bytes: [UInt8]) {
        let length = UInt16(4 + bytes.count)
        withUnsafeBytes(of: length) { payload += $0 }
        withUnsafeBytes(of: UInt16(type)) { payload += $0 }
        payload += bytes
        payload += [UInt8](repeating: 0, count: (4 - bytes.count % 4) % 4)
    }

    mutating func attribute(_ type: Int, _ value: UInt32) { attribute(type, withUnsafeBytes(of: value) { Array($0) }) }
    mutating func attribute(_ type: Int, _ value: UInt8) { attribute(type, [value]) }
    mutating func attribute(_ type: Int, text: String) { attribute(type, Array(text.utf8) + [0]) }

    /// Appends an attribute whose value is the attributes that `body` appends.
    mutating func nest(_ type: Int, _ body: (inout NetlinkRequest) -> Void) {
        var inner = NetlinkRequest(type: 0, flags: 0)
        body(&inner)
        attribute(type, inner.payload)
    }

    func message(sequence: UInt32) -> [UInt8] {
        var header = nlmsghdr()
        header.nlmsg_len = UInt32(MemoryLayout<nlmsghdr>.size + payload.count)
        header.nlmsg_type = type
        header.nlmsg_flags = flags
        header.nlmsg_seq = sequence
        return withUnsafeBytes(of: header) { Array($0) } + payload
    }
}

/// One received message.
package struct NetlinkReply: Equatable {
    var type: UInt16
    var payload: [UInt8]

    /// The messages of one datagram, up to the first that is cut short.
    static func all(in bytes: ArraySlice<UInt8>) -> [NetlinkReply] {
        var replies: [NetlinkReply] = []
        let headerBytes = MemoryLayout<nlmsghdr>.size
        var offset = bytes.startIndex
        while offset + headerBytes <= bytes.endIndex {
            let header = bytes[offset...].withUnsafeBytes { $0.loadUnaligned(as: nlmsghdr.self) }
            let length = Int(header.nlmsg_len)
            guard length >= headerBytes, offset + length <= bytes.endIndex else { break }
            let payload = Array(bytes[offset + headerBytes..<offset + length])
            replies.append(NetlinkReply(type: header.nlmsg_type, payload: payload))
            offset += (length + 3) & ~3  // Aligned to 4 bytes.
        }
        return replies
    }

    /// The fixed structure that the payload begins with; nil if the payload is too short.
    func structure<T>(_ type: T.Type) -> T? {
        payload.count >= MemoryLayout<T>.size ? payload.withUnsafeBytes { $0.loadUnaligned(as: type) } : nil
    }

    /// The attributes that follow a fixed structure of `offset` bytes.
    func attributes(after offset: Int) -> [UInt16: [UInt8]] {
        var attributes: [UInt16: [UInt8]] = [:]
        var at = offset
        while at + 4 <= payload.count {
            let length = Int(payload[at]) | Int(payload[at + 1]) << 8
            // The mask drops the flags `NLA_F_NESTED` and `NLA_F_NET_BYTEORDER`.
            let type = (UInt16(payload[at + 2]) | UInt16(payload[at + 3]) << 8) & 0x3fff
            guard length >= 4, at + length <= payload.count else { break }
            attributes[type] = Array(payload[at + 4..<at + length])
            at += (length + 3) & ~3  // Aligned to 4 bytes.
        }
        return attributes
    }
}

final class NetlinkSocket {
    /// A list that changes during so many readings in a row fails with `EINTR`.
    private static let readingsMax = 10

    private let descriptor: Int32
    private var sequence: UInt32 = 0

    /// `family` is the netlink protocol: `NETLINK_ROUTE` or `NETLINK_NETFILTER`.
    init(family: Int32 = Int32(NETLINK_ROUTE)) throws(NetlinkError) {
        descriptor = socket(AF_NETLINK, Int32(SOCK_RAW.rawValue) | Int32(SOCK_CLOEXEC.rawValue), family)
        guard descriptor >= 0 else { throw NetlinkError(request: "netlink socket", errno: errno) }
        var timeout = timeval(tv_sec: 5, tv_usec: 0)
        setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
    }

    deinit { close(descriptor) }

    /// Sends a request and waits for its acknowledgement. Error codes in `ignoring` count as success. `operation`
    /// describes the request in error messages.
    func execute(_ request: NetlinkRequest, _ operation: String, ignoring: [Int32] = []) throws(NetlinkError) {
        _ = try exchange(request, operation, ignoring: ignoring) { _ in }
    }

    /// Sends a query, for one object or for all (`NLM_F_DUMP`), and returns the replies.
    func dump(
        _ request: NetlinkRequest, _ operation: String, ignoring: [Int32] = []
    ) throws(NetlinkError) -> [NetlinkReply] {
        try dump(request, operation, ignoring: ignoring, into: []) { $0.append($1) }
    }

    /// Sends a query and adds each reply to `initial` as it arrives, so that a long dump is never held in memory.
    ///
    /// An interrupted dump may skip or repeat entries, so it starts again from `initial`. Two equal results count too,
    /// because a transaction in any nftables table interrupts the dumps of all.
    func dump<Value: Equatable>(
        _ request: NetlinkRequest, _ operation: String, ignoring: [Int32] = [], into initial: Value,
        _ add: (inout Value, NetlinkReply) -> Void
    ) throws(NetlinkError) -> Value {
        var last: Value?
        for _ in 0..<Self.readingsMax {
            var value = initial
            let answer = try exchange(request, operation, ignoring: ignoring) { add(&value, $0) }
            if !answer.isInterrupted || value == last { return value }
            last = value
        }
        throw NetlinkError(request: "\(operation), which changed \(Self.readingsMax) times meanwhile", errno: EINTR)
    }

    private func exchange(
        _ request: NetlinkRequest, _ operation: String, ignoring: [Int32], _ onReply: (NetlinkReply) -> Void
    ) throws(NetlinkError) -> NetlinkAnswer {
        sequence &+= 1
        let bytes = request.message(sequence: sequence)
        guard send(descriptor, bytes, bytes.count, 0) == bytes.count else {
            throw NetlinkError(request: operation, errno: errno)
        }
        var answer = NetlinkAnswer(to: operation, sequence: sequence, ignoring: ignoring)
        var buffer = [UInt8](repeating: 0, count: 1 << 16)
        while !answer.isComplete {
            let count = recv(descriptor, &buffer, buffer.count, 0)
            if count < 0 && errno == EINTR { continue }
            guard count > 0 else { throw NetlinkError(request: operation, errno: count == 0 ? EIO : errno) }
            try answer.consume(Array(buffer[..<count]), onReply)
        }
        return answer
    }
}
