// Keeps a node's listening sockets open from one node proxy to the next. The process that serves them holds them as its
// first descriptors, and a worker takes copies from it. While no process accepts, the kernel queues DNS queries and new
// connections instead of refusing them. A socket is reused only for exactly the same address.
import CLinux
import Glibc
import Logging
import NIOCore
import Polling
import System

/// An address on which the node proxy listens.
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
    /// The maximum number of descriptors that are copied from the holder.
    private static let socketsMax = 64
    private static let backlog: Int32 = 1024
    /// The size of the receive buffer, enough for a few thousand queries.
    private static let bufferBytes: Int32 = 4 << 20
    /// How long a holder that was killed may take to end.
    private static let killWaitMilliseconds = 2000

    /// The node proxy.
    package let holder: TrackedProcess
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

    /// Returns a listening socket for each address, reusing the holder's where possible. The caller owns them. An
    /// address of `optional` that cannot be bound is logged and left out.
    package func open(
        _ endpoints: [ListenEndpoint], optional: [ListenEndpoint] = []
    ) throws -> [ListenEndpoint: Int32] {
        var sockets: [ListenEndpoint: Int32] = [:]
        let inherited = holder.pid.map(copySockets) ?? []
        for (endpoint, socket) in inherited {
            if (endpoints + optional).contains(endpoint), sockets[endpoint] == nil {
                sockets[endpoint] = socket
            } else {
                close(socket)
            }
        }
        // Sockets that could not be copied would block their ports.
        if inherited.isEmpty { release() }
        do {
            for endpoint in endpoints where sockets[endpoint] == nil { sockets[endpoint] = try Self.bind(endpoint) }
        } catch {
            for socket in sockets.values { close(socket) }
            throw error
        }
        for endpoint in optional where sockets[endpoint] == nil {
            do { sockets[endpoint] = try Self.bind(endpoint) } catch {
                logger.warning("masters reach this node's pods only while the worker runs: \(error)")
            }
        }
        return sockets
    }

    /// Starts `command` as the new holder of the sockets, and returns its process ID. The former holder goes on.
    package func startHolder(_ command: [String], _ sockets: [ListenEndpoint: Int32]) throws -> pid_t {
        let pid = try Subprocess.launch(command, log: nil, keeping: sockets.values.sorted())
        do { try holder.record(pid) } catch {
            kill(pid, SIGKILL)
            throw error
        }
        return pid
    }

    /// In a holder, returns the sockets that it was started with.
    package static func inherited() -> [ListenEndpoint: Int32] {
        var sockets: [ListenEndpoint: Int32] = [:]
        var socket = Subprocess.firstInheritedDescriptor
        while let endpoint = endpoint(of: socket) {
            sockets[endpoint] = socket
            socket += 1
        }
        return sockets
    }

    /// Kills the process that holds the sockets. Their ports become free once the caller has closed its own copies.
    package func release() { if let pid = holder.pid { killHolder(pid) } }

    private func killHolder(_ pid: pid_t) {
        kill(pid, SIGKILL)
        Wait(.milliseconds(Self.killWaitMilliseconds), every: .milliseconds(1)).blocking { holder.pid == nil }
        // Reap the holder in case it is a child of this process.
        _ = Subprocess.hasEnded(pid)
    }

    /// Duplicates the listening sockets of the process `pid` into this process.
    private func copySockets(from pid: pid_t) -> [(ListenEndpoint, Int32)] {
        var inherited: [(ListenEndpoint, Int32)] = []
        for number in 0..<Int32(Self.socketsMax) {
            let socket = tern_take_descriptor(pid, Subprocess.firstInheritedDescriptor + number)
            guard socket >= 0 else {
                if errno != EBADF { logger.info("sockets of the node proxy: \(String(cString: strerror(errno)))") }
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
