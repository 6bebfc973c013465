// Ports of loopback for servers that tests start.
import Glibc
import Synchronization

package enum FreePort {
    /// A port without a listener that no running test process has taken, below the range from which the system takes
    /// ports for outgoing connections, and above those of gateways.
    package static func take() -> Int {
        while true {
            let port = Int.random(in: 17_000..<32_000)
            if isFree(port), reserve(port) { return port }
        }
    }

    /// A lock on one byte for each port. The kernel releases the locks when the process ends.
    private static let locks = open(
        "/tmp/tern-test-ports-\(geteuid())", O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0o600)
    private static let given = Mutex<Set<Int>>([])

    private static func reserve(_ port: Int) -> Bool {
        precondition(locks >= 0, "the file /tmp/tern-test-ports-\(geteuid()) cannot be opened")
        return given.withLock {
            $0.insert(port).inserted && lseek(locks, port, SEEK_SET) == port && lockf(locks, F_TLOCK, 1) == 0
        }
    }

    private static func isFree(_ port: Int) -> Bool {
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        defer { close(descriptor) }
        var address = sockaddr_in()
        address.sin_family = sa_family_t(AF_INET)
        address.sin_addr.s_addr = UInt32(0x7f00_0001).bigEndian
        address.sin_port = UInt16(port).bigEndian
        return withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { raw in
                bind(descriptor, raw, socklen_t(MemoryLayout<sockaddr_in>.size)) == 0
            }
        }
    }
}
