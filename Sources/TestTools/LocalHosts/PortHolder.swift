// Finds the program that occupies a port which a Tern service needs, such as an old k3s or etcd, or a container.
import API
import CLinux
import Glibc
import NIOCore
import Operations
import System

package struct PortHolder {
    private var port: Int
    /// The PID of the process that has the port; nil if it is unknown.
    private var process: String?
    private var program = "another program"
    /// The systemd unit of that process, if it has one.
    package private(set) var service: String?

    /// Whether this process has the port itself.
    package var isOwn: Bool { process == "\(getpid())" }

    package var trouble: String { "port \(port) is taken by \(program)" + (process.map { " (process \($0))" } ?? "") }

    package var remedy: String {
        if program == "docker-proxy" { return "docker ps --filter publish=\(port), then docker stop" }
        if let service { return "systemctl disable --now \(service)" }
        return process.map { "kill \($0)" } ?? "ss -ltnp 'sport = :\(port)'"
    }

    /// Tries to bind the port, and returns whether it is in use. Returns false for a host name, or for an address that
    /// this machine lacks.
    private static func isTaken(_ host: String, _ port: Int) throws -> Bool {
        guard IPAddress(host) != nil else { return false }
        let address = try SocketAddress(ipAddress: host, port: port)
        let descriptor = socket(address.protocol.rawValue, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        // Sets SO_REUSEADDR, so that connections in TIME_WAIT do not count.
        var enabled: Int32 = 1
        setsockopt(descriptor, SOL_SOCKET, SO_REUSEADDR, &enabled, socklen_t(MemoryLayout<Int32>.size))
        return address.withSockAddr { bind(descriptor, $0, socklen_t($1)) } != 0 && errno == EADDRINUSE
    }

    /// nil if the process has ended.
    private static func parent(of process: String) -> String? {
        do {
            let line = try Files.text("/proc/\(process)/status").split(byte: "\n").first { $0.hasPrefix("PPid:") }
            return line.map { String($0.drop { !$0.isNumber }) }
        } catch { return nil }
    }

    /// Finds the process that listens on `port`, by looking for the inode of its socket in `/proc/*/fd`. Returns nil
    /// if the port is free.
    package init?(host: String, port: Int) throws {
        self.port = port
        // A socket may close during the search, as that of a master which has just joined and listens anew.
        for _ in 0..<3 where process == nil {
            guard try Self.isTaken(host, port) else { return nil }
            let tables = try ["/proc/net/tcp", "/proc/net/tcp6"].filter(Files.exists).map { path in try Files.text(path)
            }
            let inodes = tables.flatMap { ListeningSockets.inodes(port: port, blocking: IPAddress(host), in: $0) }
            let sockets = Set(inodes.map { "socket:[\($0)]" })
            let processes = Files.names(in: "/proc").filter { $0.allSatisfy(\.isNumber) }
            let holders = processes.filter { process in
                let folder = "/proc/\(process)/fd"
                return Files.names(in: folder).contains {
                    Files.readLink("\(folder)/\($0)").map(sockets.contains) ?? false
                }
            }
            // Children may have inherited the socket, and their numbers can be lower than their parent's.
            process = holders.first { holder in Self.parent(of: holder).map { !holders.contains($0) } ?? false }
        }
        guard let process else { return }
        // The process may have exited meanwhile; it then counts as unknown.
        do {
            program = try Files.text("/proc/\(process)/comm").filter { !$0.isNewline }
            service = ListeningSockets.service(try Files.text("/proc/\(process)/cgroup"))
        } catch { self.process = nil }
    }
}
