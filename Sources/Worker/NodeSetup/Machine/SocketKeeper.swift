// Keeps the worker's listening sockets open across a restart, an upgrade or a crash. A small `sleep` process holds
// copies of them. While no worker runs, the kernel queues DNS queries and new connections instead of refusing them, and
// the next worker takes the sockets over. A socket is reused only for exactly the same address.
import CLinux
import Glibc
import Logging
import NIOCore
import System

/// An address on which a part of the worker listens.
package struct ListenEndpoint: Hashable, Sendable {
    package enum Transport: Sendable { case udp, tcp }
    package var transport: Transport
    package var address: SocketAddress

    package init(_ transport: Transport, host: String, port: Int) throws {
        self.transport = transport
        address = try SocketAddress(ipAddress: host, port: port)
    }
}

package struct SocketKeeper: Sendable {
    /// The maximum number of descriptors that are copied from the holder, the `sleep` process.
    private static let socketsMax = 64
    private static let backlog: Int32 = 1024
    /// The size of the receive buffer, enough for a few thousand queries.
    private static let bufferBytes: Int32 = 4 << 20
    /// How long a holder that was killed may take to end.
    private static let killWaitMilliseconds = 2000

    private let holder: TrackedProcess
    private let logger: Logger

    /// `file` is the pid file of the process that holds the sockets.
    package init(file: String, logger: Logger) {
        holder = TrackedProcess(pidFile: file)
        self.logger = logger
    }

    /// The keeper of a worker's own sockets.
    package init(dataDirectory: String, logger: Logger) {
        self.init(file: "\(dataDirectory)/sockets.pid", logger: logger)
    }

    /// Returns a listening socket for each address, reusing the previous worker's where possible. The caller owns them.
    package func open(_ endpoints: [ListenEndpoint]) throws -> [ListenEndpoint: Int32] {
        let previousHolder = holder.pid
        let inherited = previousHolder.map(copySockets) ?? []
        var sockets: [ListenEndpoint: Int32] = [:]
        for (endpoint, socket) in inherited {
            if endpoints.contains(endpoint), sockets[endpoint] == nil {
                sockets[endpoint] = socket
            } else {
                close(socket)
            }
        }
        // The old holder can stay if it has exactly the requested sockets.
        if sockets.count == endpoints.count, inherited.count == endpoints.count { return sockets }
        // Stop the old holder, because sockets that are no longer wanted or could not be copied would block their
        // ports.
        if let previousHolder { killHolder(previousHolder) }
        do {
            for endpoint in endpoints where sockets[endpoint] == nil { sockets[endpoint] = try Self.bind(endpoint) }
        } catch {
            for socket in sockets.values { close(socket) }
            throw error
        }
        startHolder(endpoints.compactMap { sockets[$0] })
        return sockets
    }

    /// Kills the process that holds the sockets. Their ports become free once the caller has closed its own copies.
    package func release() { if let pid = holder.pid { killHolder(pid) } }

    /// Starts a process that keeps the sockets open while the worker restarts. If that fails, only the restart is
    /// affected.
    private func startHolder(_ sockets: [Int32]) {
        do {
            // Pass a large number, because not every `sleep` supports "infinity".
            let pid = try Subprocess.launch(["sleep", "2147483647"], log: "/dev/null", keeping: sockets)
            try holder.record(pid)
        } catch {
            logger.warning("DNS queries will be refused while the worker restarts: \(error)")
        }
    }

    private func killHolder(_ pid: pid_t) {
        kill(pid, SIGKILL)
        let deadline = monotonicMilliseconds() + Self.killWaitMilliseconds
        while holder.pid != nil, monotonicMilliseconds() < deadline { usleep(1000) }
        // Reap the holder in case it is a child of this process.
        _ = Subprocess.hasEnded(pid)
    }

    /// Duplicates the listening sockets of the process `pid` into this process.
    private func copySockets(from pid: pid_t) -> [(ListenEndpoint, Int32)] {
        var inherited: [(ListenEndpoint, Int32)] = []
        for number in 0..<Int32(Self.socketsMax) {
            let socket = tern_take_descriptor(pid, Subprocess.firstInheritedDescriptor + number)
            guard socket >= 0 else {
                if errno != EBADF { logger.info("sockets of the last worker: \(String(cString: strerror(errno)))") }
                break
            }
            guard let endpoint = Self.endpoint(of: socket) else {
                close(socket)
                continue
            }
            inherited.append((endpoint, socket))
        }
        return inherited
    }

    // MARK: - Sockets

    private static func bind(_ endpoint: ListenEndpoint) throws -> Int32 {
        let isStream = endpoint.transport == .tcp
        let kind = Int32((isStream ? SOCK_STREAM : SOCK_DGRAM).rawValue)
        let flags = Int32(SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue)
        let family = endpoint.address.protocol == .inet6 ? AF_INET6 : AF_INET
        let socket = Glibc.socket(family, kind | flags, 0)
        guard socket >= 0 else { throw FileError("socket", "\(endpoint.address)") }
        var enabled: Int32 = 1
        let length = socklen_t(MemoryLayout<Int32>.size)
        setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &enabled, length)
        if family == AF_INET6 { setsockopt(socket, Int32(IPPROTO_IPV6), IPV6_V6ONLY, &enabled, length) }
        var size = bufferBytes
        // SO_RCVBUFFORCE may exceed `net.core.rmem_max`, but needs privileges. Fall back to SO_RCVBUF without them.
        if !isStream, setsockopt(socket, SOL_SOCKET, SO_RCVBUFFORCE, &size, length) != 0 {
            setsockopt(socket, SOL_SOCKET, SO_RCVBUF, &size, length)
        }
        let isBound = endpoint.address.withSockAddr { Glibc.bind(socket, $0, socklen_t($1)) } == 0
        guard isBound, !isStream || listen(socket, backlog) == 0 else {
            let error = FileError("listen on", "\(endpoint.address)")
            close(socket)
            throw error
        }
        return socket
    }

    /// The address that a socket listens on; nil unless it is an IP socket.
    private static func endpoint(of socket: Int32) -> ListenEndpoint? {
        var (storage, kind) = (sockaddr_storage(), Int32(0))
        var (size, kindSize) = (socklen_t(MemoryLayout<sockaddr_storage>.size), socklen_t(MemoryLayout<Int32>.size))
        guard getsockopt(socket, SOL_SOCKET, SO_TYPE, &kind, &kindSize) == 0 else { return nil }
        let host: String? = withUnsafeMutablePointer(to: &storage) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
                guard getsockname(socket, address, &size) == 0 else { return nil }
                var text = [CChar](repeating: 0, count: Int(NI_MAXHOST))
                guard getnameinfo(address, size, &text, socklen_t(text.count), nil, 0, NI_NUMERICHOST) == 0 else {
                    return nil
                }
                return String(decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
            }
        }
        // The port is at offset 2 in both `sockaddr_in` and `sockaddr_in6`.
        let port = withUnsafeBytes(of: &storage) {
            UInt16(bigEndian: $0.loadUnaligned(fromByteOffset: 2, as: UInt16.self))
        }
        let isStream = kind == Int32(SOCK_STREAM.rawValue)
        guard let host, isStream || kind == Int32(SOCK_DGRAM.rawValue) else { return nil }
        do { return try ListenEndpoint(isStream ? .tcp : .udp, host: host, port: Int(port)) } catch { return nil }
    }
}
