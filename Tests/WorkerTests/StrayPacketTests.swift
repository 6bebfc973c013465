// Packets that belong to no connection, on a real kernel: the proxy keeps them from pods, whose resets would end
// connections of others.
import CLinux
import Glibc
import Logging
import ServiceRules
import Testing

/// A TCP header without options.
private struct Segment {
    static let reset: UInt8 = 4
    static let acceptance: UInt8 = 0x12
    var source: UInt16
    var target: UInt16
    var flags: UInt8

    init(source: UInt16, target: UInt16, flags: UInt8) {
        (self.source, self.target, self.flags) = (source, target, flags)
    }

    /// From an IP packet.
    init?(_ packet: ArraySlice<UInt8>) {
        let header = packet.dropFirst(Int(packet.first ?? 0) & 15 * 4)
        guard header.count >= 20 else { return nil }
        let bytes = Array(header)
        source = UInt16(bytes[0]) << 8 | UInt16(bytes[1])
        target = UInt16(bytes[2]) << 8 | UInt16(bytes[3])
        flags = bytes[13]
    }

    func bytes(from: String, to: String) -> [UInt8] {
        func address(_ text: String) -> [UInt8] { text.split(separator: ".").compactMap { UInt8($0) } }
        func pair(_ number: UInt16) -> [UInt8] { [UInt8(number >> 8), UInt8(number & 255)] }
        var header: [UInt8] = pair(source) + pair(target)
        header += [0, 0, 0, 1, 0, 0, 0, 1, 0x50, flags]
        header += pair(1000)
        header += [0, 0, 0, 0]
        let summed: [UInt8] = address(from) + address(to) + [0, 6, 0, 20] + header
        var sum: UInt32 = 0
        for at in stride(from: 0, to: summed.count, by: 2) {
            sum += UInt32(summed[at]) << 8 | UInt32(summed[at + 1])
        }
        while sum >> 16 != 0 { sum = sum & 0xffff + sum >> 16 }
        header.replaceSubrange(16..<18, with: pair(~UInt16(sum)))
        return header
    }
}

@Suite(.serialized, .enabled(if: canMakeNamespaces, "needs root and ip"))
struct StrayPacketTests {
    /// Sends a segment from outside and asks the pod's server after that; returns all segments that came back.
    private func answers(_ node: TestNode, to pod: String, _ segment: Segment) throws -> [Segment] {
        try node.inside(.outside) {
            let raw = socket(AF_INET, Int32(SOCK_RAW.rawValue), Int32(IPPROTO_TCP))
            defer { close(raw) }
            let bytes = segment.bytes(from: TestNode.outside, to: pod)
            let sent = withAddress(pod, 0) { sendto(raw, bytes, bytes.count, 0, $0, $1) }
            #expect(sent == bytes.count)
            // Its answer comes the same way, after every answer to the segment.
            let answer = try askHere(pod, 8080)
            #expect(answer != nil)
            var found: [Segment] = []
            var buffer = [UInt8](repeating: 0, count: 2000)
            while case let count = recv(raw, &buffer, buffer.count, Int32(MSG_DONTWAIT)), count > 0 {
                if let segment = Segment(buffer[..<count]) { found.append(segment) }
            }
            return found
        }
    }

    @Test func `a pod gets no packet that belongs to no connection, so it resets none`() throws {
        let node = try TestNode()
        let server = try node.serve(.pod("10.244.1.2"), "0.0.0.0", 8080, as: "a")
        let stray = Segment(source: 40_000, target: 9, flags: Segment.acceptance)
        // Without the proxy the pod answers.
        let before = try answers(node, to: "10.244.1.2", stray)
        #expect(before.contains { $0.target == 40_000 && $0.flags & Segment.reset != 0 })
        let place = try Sample.place()
        try node.inside {
            let (state, keeper) = (Sample.state([], []), try RuleKeeper(place: place, logger: Logger(label: "test")))
            try keeper.apply(state, changed: state.keys)
        }
        let after = try answers(node, to: "10.244.1.2", stray)
        #expect(after.contains { $0.source == 8080 } && !after.contains { $0.target == 40_000 })
        withExtendedLifetime(server) {}
    }
}
