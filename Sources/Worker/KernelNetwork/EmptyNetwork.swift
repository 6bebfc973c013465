// Runs code in a network namespace that no other program has touched: it has no rules, and no device but loopback. The
// namespace belongs to a thread of its own and ends with it, so no other work can be left behind in it.
import CLinux
import Glibc

package enum EmptyNetwork {
    private final class Work {
        var body: (() -> Void)?
    }

    /// `CLONE_NEWNET` of `sched.h`.
    private static let newNetwork: Int32 = 0x4000_0000
    /// `CLOSE_RANGE_UNSHARE` of `linux/close_range.h`.
    private static let closeInOwnTable: Int32 = 2

    /// Blocks until `body` has returned. It must use no descriptor of the caller, and close those that it opens.
    /// `device` renames the loopback device, for rules that name a device.
    package static func run<Value>(device: String? = nil, _ body: @escaping () throws -> Value) throws -> Value {
        var outcome: Result<Value, any Error> = .failure(NetlinkError(request: "run a thread", errno: ESRCH))
        let work = Work()
        work.body = {
            outcome = Result {
                try enter()
                if let device { try rename(loopbackTo: device) }
                return try body()
            }
        }
        var thread = pthread_t()
        let code = pthread_create(
            &thread, nil,
            { raw in
                if let raw { Unmanaged<Work>.fromOpaque(raw).takeUnretainedValue().body?() }
                return nil
            }, Unmanaged.passUnretained(work).toOpaque())
        guard code == 0 else { throw NetlinkError(request: "create a thread", errno: code) }
        pthread_join(thread, nil)
        work.body = nil
        return try outcome.get()
    }

    /// Moves the calling thread into a new network namespace.
    static func unshare() -> Bool {
        // Swift's Glibc hides `unshare`.
        typealias Unshare = @convention(c) (Int32) -> Int32
        return dlsym(nil, "unshare").map { unsafeBitCast($0, to: Unshare.self)(newNetwork) == 0 } ?? false
    }

    /// Also gives the thread an empty table of descriptors, because libnftables exits the process if it cannot open a
    /// socket. Before Linux 5.9 and glibc 2.34, the thread shares the table of the process.
    private static func enter() throws(NetlinkError) {
        guard unshare() else { throw NetlinkError(request: "create a network namespace", errno: errno) }
        typealias CloseRange = @convention(c) (UInt32, UInt32, Int32) -> Int32
        guard let symbol = dlsym(nil, "close_range") else { return }
        _ = unsafeBitCast(symbol, to: CloseRange.self)(UInt32(STDERR_FILENO) + 1, .max, closeInOwnTable)
    }

    private static func rename(loopbackTo name: String) throws(NetlinkError) {
        // The kernel gives the loopback device the index 1.
        var request = Links.linkRequest(Int(RTM_NEWLINK), 1)
        request.attribute(Int(IFLA_IFNAME), text: name)
        try NetlinkSocket().execute(request, "name a device \(name)")
    }
}
