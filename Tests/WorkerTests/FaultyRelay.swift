// Passes TCP connections on to a server of loopback, as a network that is slow or breaks would.
import CLinux
import Glibc
import NodeHost
import Synchronization
import Testing

final class FaultyRelay: Sendable {
    enum Fault: Sendable, Equatable {
        case none
        /// Bytes a second that come back from the server on each connection.
        case slow(Int)
        /// The next so many connections over which that many bytes have come back are cut.
        case breaks(connections: Int, afterBytes: Int)
    }

    let port: Int
    private let listener: Int32
    private let target: Int
    private let fault: Mutex<Fault>
    private let isOver = Atomic<Bool>(false)
    private let cuts = Atomic<Int>(0)

    /// How many connections were cut.
    var cutConnections: Int { cuts.load(ordering: .relaxed) }

    init(to target: Int, _ fault: Fault) throws {
        self.target = target
        self.fault = Mutex(fault)
        listener = try bound(SOCK_STREAM, "127.0.0.1", 0)
        port = localPort(of: listener)
        listen(listener, 64)
        Task { await accept() }
    }

    func set(_ newer: Fault) { fault.withLock { $0 = newer } }

    func stop() { isOver.store(true, ordering: .relaxed) }

    private func accept() async {
        do {
            try await TimedFileOperation.run("relay", "connections", seconds: 600) { [self] in
                defer { close(listener) }
                while !isOver.load(ordering: .relaxed) {
                    var wait = pollfd(fd: listener, events: Int16(POLLIN), revents: 0)
                    guard poll(&wait, 1, 50) > 0 else { continue }
                    let client = Glibc.accept(listener, nil, nil)
                    guard let server = connected(to: target) else {
                        close(client)
                        continue
                    }
                    Task { await self.relay(client, server) }
                }
            }
        } catch { Issue.record("\(error)") }
    }

    private func relay(_ client: Int32, _ server: Int32) async {
        do {
            try await TimedFileOperation.run("relay", "a connection", seconds: 600) { [self] in
                copy(client, server)
                close(client)
                close(server)
            }
        } catch { Issue.record("\(error)") }
    }

    private func copy(_ client: Int32, _ server: Int32) {
        var buffer = [UInt8](repeating: 0, count: 8192)
        var answered = 0
        while !isOver.load(ordering: .relaxed) {
            var waits = [client, server].map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
            guard poll(&waits, 2, 50) > 0 else { continue }
            for (from, to) in [(client, server), (server, client)]
            where waits.contains(where: { $0.fd == from && $0.revents != 0 }) {
                let count = recv(from, &buffer, buffer.count, 0)
                guard count > 0, send(to, buffer, count, Int32(MSG_NOSIGNAL)) == count else { return }
                guard from == server else { continue }
                answered += count
                if mustBreak(answered, count) { return }
            }
        }
    }

    /// Waits where the network is slow; true when the connection breaks.
    private func mustBreak(_ answered: Int, _ count: Int) -> Bool {
        switch fault.withLock({ $0 }) {
        case .none: return false
        case .slow(let rate):
            usleep(UInt32(count * 1_000_000 / rate))
            return false
        case .breaks(let connections, let bytes):
            guard connections > 0, answered > bytes else { return false }
            set(.breaks(connections: connections - 1, afterBytes: bytes))
            cuts.add(1, ordering: .relaxed)
            return true
        }
    }
}

/// A connection to a port of loopback; nil when nothing listens there.
func connected(to port: Int) -> Int32? {
    let client = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
    if withAddress("127.0.0.1", UInt16(port), { connect(client, $0, $1) }) == 0 { return client }
    close(client)
    return nil
}

func localPort(of socket: Int32) -> Int {
    var address = sockaddr_in()
    var length = socklen_t(MemoryLayout<sockaddr_in>.size)
    _ = withUnsafeMutablePointer(to: &address) {
        $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { getsockname(socket, $0, &length) }
    }
    return Int(UInt16(bigEndian: address.sin_port))
}
