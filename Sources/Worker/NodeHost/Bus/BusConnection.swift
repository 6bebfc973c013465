// A minimal blocking D-Bus connection for one thread. It makes method calls, each with a timeout, and queues the
// signals that arrive in between.
import CLinux
import Glibc
import System

final class BusConnection {
    private static let replyTimeoutMilliseconds: Int32 = 25_000
    private static let lineBytesMax = 1 << 12
    /// The limit on queued signals. A call fails if more arrive while it waits for its reply.
    private static let signalsMax = 1 << 10

    private let socket: Int32
    private var received: [UInt8] = []
    private var serial: UInt32 = 0
    private var signals: [BusMessage] = []
    /// The last file descriptor that was received and not taken yet; -1 if there is none.
    private var file: Int32 = -1

    /// Connects to the socket at `path` and authenticates as this process's user. `isBus` is true for a message bus,
    /// and false for the socket of a single service.
    init(_ path: String, isBus: Bool = true) throws {
        socket = Glibc.socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard socket >= 0 else { throw FileError("socket", path) }
        try connect(path)
        // The handshake is a NUL byte, then text lines. The user ID is sent as its decimal digits in hexadecimal.
        let user = String(getuid()).utf8.map { String($0, radix: 16) }.joined()
        try send([0] + Array("AUTH EXTERNAL \(user)\r\n".utf8))
        guard try readLine().hasPrefix("OK ") else { throw BusError("the bus at \(path) refuses this user") }
        try send(Array("NEGOTIATE_UNIX_FD\r\n".utf8))
        guard try readLine() == "AGREE_UNIX_FD" else {
            throw BusError("the bus at \(path) does not support passing file descriptors")
        }
        try send(Array("BEGIN\r\n".utf8))
        if isBus { _ = try callBus("Hello") }
    }

    deinit {
        if file >= 0 { close(file) }
        if socket >= 0 { close(socket) }
    }

    private func connect(_ path: String) throws {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        guard path.utf8.count < MemoryLayout.size(ofValue: address.sun_path) else {
            throw FileError("connect", path, ENAMETOOLONG)
        }
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8) }
        let code = withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                Glibc.connect(socket, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
            }
        }
        guard code == 0 else { throw FileError("connect", path) }
    }

    // MARK: bytes

    private func send(_ bytes: [UInt8]) throws {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.send(socket, $0.baseAddress, $0.count, Int32(MSG_NOSIGNAL)) }
            guard count > 0 else { throw FileError("send", "the message bus") }
            rest = rest.dropFirst(count)
        }
    }

    /// Waits for more bytes; false when none came in time.
    private func receive(milliseconds: Int32) throws -> Bool {
        var pollEntry = pollfd(fd: socket, events: Int16(POLLIN), revents: 0)
        guard poll(&pollEntry, 1, milliseconds) > 0 else { return false }
        var buffer = [UInt8](repeating: 0, count: 4096)
        var file: Int32 = -1
        let count = tern_receive_file(socket, &buffer, buffer.count, &file)
        if file >= 0 {
            if self.file >= 0 { close(self.file) }
            self.file = file
        }
        guard count > 0 else { throw BusError("the message bus closed the connection") }
        received += buffer[..<count]
        return true
    }

    private func readLine() throws -> String {
        while true {
            if let end = received.firstIndex(of: UInt8(ascii: "\n")) {
                let text = String(decoding: received[..<end], as: UTF8.self)
                received.removeFirst(end + 1)
                return String(text.prefix { $0 != "\r" && $0 != "\r\n" })
            }
            guard received.count < Self.lineBytesMax, try receive(milliseconds: Self.replyTimeoutMilliseconds) else {
                throw BusError("the message bus does not answer")
            }
        }
    }

    private func nextMessage(milliseconds: Int32) throws -> BusMessage? {
        while true {
            if let size = try BusMessage.size(of: received), received.count >= size {
                defer { received.removeFirst(size) }
                return try BusMessage(Array(received[..<size]))
            }
            guard try receive(milliseconds: milliseconds) else { return nil }
        }
    }

    // MARK: messages

    /// Calls a method of the message bus itself (`org.freedesktop.DBus`).
    func callBus(_ member: String, _ arguments: BusValue...) throws -> [BusValue] {
        try call("org.freedesktop.DBus", "/org/freedesktop/DBus", "org.freedesktop.DBus", member, arguments)
    }

    /// Calls a method and returns the arguments of its reply.
    func call(
        _ destination: String, _ path: String, _ interface: String, _ member: String, _ arguments: [BusValue] = []
    ) throws -> [BusValue] {
        serial += 1
        let fields: [BusMessage.Field: BusValue] = [
            .path: .path(path), .interface: .string(interface), .member: .string(member),
            .destination: .string(destination)
        ]
        try send(BusMessage(.call, serial: serial, fields, arguments).encoded)
        while let reply = try nextMessage(milliseconds: Self.replyTimeoutMilliseconds) {
            if reply.kind == .signal {
                guard signals.count < Self.signalsMax else { throw BusError("\(member): too many signals") }
                signals.append(reply)
            }
            guard reply.fields[.replySerial] == .uint(serial) else { continue }
            guard reply.kind == .reply else {
                let name = reply.fields[.errorName]?.text ?? "an error"
                throw BusError("\(member): \(name): \(try reply.arguments().first?.text ?? "")", name: name)
            }
            return try reply.arguments()
        }
        throw BusError("\(member): no answer")
    }

    /// The file descriptor that came with the last reply; the caller closes it.
    func takeFile() -> Int32? {
        defer { file = -1 }
        return file >= 0 ? file : nil
    }

    /// The next signal; nil when none comes in time.
    func signal(milliseconds: Int32) throws -> BusMessage? {
        if !signals.isEmpty { return signals.removeFirst() }
        guard let message = try nextMessage(milliseconds: milliseconds), message.kind == .signal else { return nil }
        return message
    }
}
