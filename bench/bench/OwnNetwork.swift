// A network namespace for this program and the servers that it starts. Its loopback device gets ordinary addresses,
// because masters cannot publish addresses of 127.0.0.0/8 as endpoints and would try again five times a second.
import Glibc
import System

enum OwnNetwork {
    private static let addresses = ["192.0.2.1", "192.0.2.2", "192.0.2.3"]
    /// `CLONE_NEWNET` and `CLONE_NEWUSER`, which Glibc's overlay hides, as it hides `unshare`.
    private static let (newNetwork, newUser): (Int32, Int32) = (0x4000_0000, 0x1000_0000)

    /// Moves the calling thread, and the threads and programs that it starts later. Returns addresses for servers.
    /// Without root this works only before a second thread has started; the addresses are of 127.0.0.0/8 otherwise.
    static func enter() throws -> [String] {
        let (user, group) = (geteuid(), getegid())
        let unshare = dlsym(nil, "unshare").map { unsafeBitCast($0, to: (@convention(c) (Int32) -> Int32).self) }
        guard unshare?(user == 0 ? newNetwork : newNetwork | newUser) == 0 else {
            say("no network namespace (errno \(errno)): Tern's leader will log that it cannot publish its endpoints")
            let network = "127.\(Int.random(in: 1...254)).\(Int.random(in: 1...254))"
            return (1...3).map { "\(network).\($0)" }
        }
        if user != 0 {
            try Files.set("/proc/self/setgroups", "deny")
            try Files.set("/proc/self/uid_map", "0 \(user) 1")
            try Files.set("/proc/self/gid_map", "0 \(group) 1")
        }
        try Process.run(["ip", "link", "set", "lo", "up"], output: "/dev/null")
        for address in addresses {
            try Process.run(["ip", "addr", "add", "\(address)/32", "dev", "lo"], output: "/dev/null")
        }
        return addresses
    }
}
