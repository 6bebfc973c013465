// The ways in which the kernel ends a netlink dump.
import CLinux
import Glibc
import KernelNetwork
import Testing

struct NetlinkAnswerTests {
    /// Feeds one entry and the end of the dump.
    private func dump(endingWith code: Int32, flags: Int32 = 0, ignoring: [Int32] = []) throws -> NetlinkAnswer {
        let messages: [(type: Int32, code: Int32)] = [(Int32(RTM_NEWADDR), 0), (NLMSG_DONE, -code)]
        var answer = NetlinkAnswer(to: "list", sequence: 1, ignoring: ignoring)
        for (type, code) in messages {
            let header = nlmsghdr(
                nlmsg_len: 20, nlmsg_type: UInt16(type), nlmsg_flags: type == NLMSG_DONE ? UInt16(flags) : 0,
                nlmsg_seq: 1, nlmsg_pid: 0)
            let bytes: [UInt8] = withUnsafeBytes(of: header) { Array($0) } + withUnsafeBytes(of: code) { Array($0) }
            try answer.consume(bytes) { _ in }
        }
        return answer
    }

    @Test func `a dump that ends with an error is no list`() throws {
        let error = #expect(throws: NetlinkError.self) { try dump(endingWith: EMSGSIZE) }
        #expect(error?.errno == EMSGSIZE)
        let whole = try dump(endingWith: 0)
        #expect(whole.isComplete && !whole.isInterrupted)
    }

    @Test func `a dump is interrupted if its last message says so, or if its object vanishes`() throws {
        #expect(try dump(endingWith: 0, flags: NLM_F_DUMP_INTR).isInterrupted)
        #expect(try dump(endingWith: ENOENT, ignoring: [ENOENT]).isInterrupted)
    }
}
