// Follows the kernel's messages for one netlink request to their end. A dump that has failed halfway or was interrupted
// must never pass for a whole list. No I/O.
import CLinux
import Glibc

package struct NetlinkAnswer {
    private let operation: String
    private let sequence: UInt32
    private let ignoring: [Int32]
    package private(set) var isComplete = false
    /// Whether the listed objects changed during the dump, so that the replies may skip or repeat some.
    package private(set) var isInterrupted = false

    /// `operation` describes the request in errors. The error codes in `ignoring` are not thrown.
    package init(to operation: String, sequence: UInt32, ignoring: [Int32] = []) {
        (self.operation, self.sequence, self.ignoring) = (operation, sequence, ignoring)
    }

    /// Handles the messages of one datagram.
    package mutating func consume(_ bytes: [UInt8], _ onReply: (NetlinkReply) -> Void) throws(NetlinkError) {
        var at = 0
        let headerBytes = MemoryLayout<nlmsghdr>.size
        while !isComplete, at + headerBytes <= bytes.count {
            let header = bytes[at...].withUnsafeBytes { $0.loadUnaligned(as: nlmsghdr.self) }
            let length = Int(header.nlmsg_len)
            guard length >= headerBytes, at + length <= bytes.count else {
                throw NetlinkError(request: operation, errno: EBADMSG)
            }
            let reply = NetlinkReply(type: header.nlmsg_type, payload: Array(bytes[at + headerBytes..<at + length]))
            at += (length + 3) & ~3  // Aligned to 4 bytes.
            guard header.nlmsg_seq == sequence else { continue }
            if header.nlmsg_flags & UInt16(NLM_F_DUMP_INTR) != 0 { isInterrupted = true }
            if [NLMSG_DONE, NLMSG_ERROR].contains(Int32(reply.type)) { try finish(reply) } else { onReply(reply) }
        }
    }

    /// Both the end of a dump and an acknowledgement begin with 0 or a negated errno.
    private mutating func finish(_ last: NetlinkReply) throws(NetlinkError) {
        guard last.payload.count >= 4 else { throw NetlinkError(request: operation, errno: EBADMSG) }
        let code = 0 &- last.payload.withUnsafeBytes { $0.loadUnaligned(as: Int32.self) }
        guard code <= 0 || ignoring.contains(code) else { throw NetlinkError(request: operation, errno: code) }
        // The object has vanished during its dump, so the replies hold only a part of it.
        if code > 0, Int32(last.type) == NLMSG_DONE { isInterrupted = true }
        isComplete = true
    }
}
