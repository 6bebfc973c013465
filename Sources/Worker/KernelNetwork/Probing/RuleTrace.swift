// Reads the kernel's nftables trace, to see which chains a packet passes and which one drops it. That covers iptables,
// ufw and firewalld too, but not `iptables-legacy`, whose drops are invisible.
import CLinux
import Glibc

/// One packet's step through one chain.
package struct TraceStep: Hashable, Sendable {
    /// The kernel's trace ID, which is the same for all steps of one packet.
    package var packet: UInt32
    /// The chain in which the step happened.
    package var place: ChainID
    package var isDrop: Bool

    package init(packet: UInt32, _ place: ChainID, isDrop: Bool) {
        (self.packet, self.place, self.isDrop) = (packet, place, isDrop)
    }

    /// Parses a netlink message; nil unless it is an nftables trace.
    init?(_ reply: NetlinkReply) {
        guard reply.type == UInt16(NFNL_SUBSYS_NFTABLES) << 8 | UInt16(NFT_MSG_TRACE.rawValue),
            let first = reply.payload.first, let family = ChainID.family(first)
        else { return nil }
        let step = reply.attributes(after: MemoryLayout<nfgenmsg>.size)
        func text(_ name: nft_trace_attributes) -> String {
            String(decoding: (step[UInt16(name.rawValue)] ?? []).prefix { $0 != 0 }, as: UTF8.self)
        }
        packet = Links.parseUInt32(step[UInt16(NFTA_TRACE_ID.rawValue)])
        place = ChainID(family, text(NFTA_TRACE_TABLE), text(NFTA_TRACE_CHAIN))
        let verdict = step[UInt16(NFTA_TRACE_VERDICT.rawValue)].flatMap {
            NetlinkReply(type: 0, payload: $0).attributes(after: 0)[UInt16(NFTA_VERDICT_CODE.rawValue)]
        }
        // The verdict is in the lowest byte, and `NF_DROP` is 0. The higher bytes may hold an error code.
        isDrop = (step[UInt16(NFTA_TRACE_POLICY.rawValue)] ?? verdict)?.last == 0
    }
}

package final class RuleTrace {
    /// How long to wait for a trace. Rules run while the packet is sent, but a loaded machine may need longer.
    private static let waitMilliseconds: Int32 = 200
    /// The time limit for following traces, since those of other programs may never end.
    private static let traceTimeout: Duration = .seconds(3)
    /// The size of the receive buffer, enough for a few thousand steps. The kernel uses the memory only while steps are
    /// queued.
    private static let receiveBufferBytes: Int32 = 8 << 20
    private let descriptor: Int32

    package init() throws(NetlinkError) {
        descriptor = socket(AF_NETLINK, Int32(SOCK_RAW.rawValue) | Int32(SOCK_CLOEXEC.rawValue), NETLINK_NETFILTER)
        guard descriptor >= 0 else { throw NetlinkError(request: "netfilter socket", errno: errno) }
        // Enlarge the receive buffer, because the kernel queues all trace events of a packet before any can be read.
        var bufferSize = Self.receiveBufferBytes
        setsockopt(descriptor, SOL_SOCKET, SO_RCVBUFFORCE, &bufferSize, socklen_t(MemoryLayout<Int32>.size))
        var group = Int32(NFNLGRP_NFTRACE.rawValue)
        let solNetlink: Int32 = 270
        // Bind the socket so that it gets a port ID. With the ID 0, it would not receive the kernel's multicast
        // messages.
        var address = sockaddr_nl()
        address.nl_family = sa_family_t(AF_NETLINK)
        let isBound = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                bind(descriptor, $0, socklen_t(MemoryLayout<sockaddr_nl>.size)) == 0
            }
        }
        guard isBound,
            setsockopt(
                descriptor, solNetlink, Int32(NETLINK_ADD_MEMBERSHIP), &group, socklen_t(MemoryLayout<Int32>.size)) == 0
        else {
            // All properties are set, so `deinit` closes the socket.
            throw NetlinkError(request: "subscribe to nftables traces", errno: errno)
        }
    }

    deinit { close(descriptor) }

    /// Returns the trace of the first packet that passes the chain `start`. The trace ends when the packet is dropped,
    /// or when no further step arrives within `waitMilliseconds`.
    package func follow(from start: ChainID) throws(NetlinkError) -> [TraceStep] {
        var steps: [TraceStep] = []
        var packet: UInt32?
        var buffer = [UInt8](repeating: 0, count: 1 << 16)
        let deadline = ContinuousClock.now + Self.traceTimeout
        while true {
            guard ContinuousClock.now < deadline else {
                throw NetlinkError(request: "trace a packet", errno: ETIMEDOUT)
            }
            var wait = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
            let ready = poll(&wait, 1, Self.waitMilliseconds)
            if ready < 0 && errno == EINTR { continue }
            guard ready > 0 else { return steps }
            let count = recv(descriptor, &buffer, buffer.count, 0)
            if count < 0 && errno == EINTR { continue }
            guard count > 0 else { throw NetlinkError(request: "read a trace", errno: count == 0 ? EIO : errno) }
            for step in NetlinkReply.all(in: buffer[..<count]).compactMap({ TraceStep($0) }) {
                if packet == nil && step.place == start { packet = step.packet }
                guard step.packet == packet else { continue }
                steps.append(step)
                if step.isDrop { return steps }
            }
        }
    }
}
