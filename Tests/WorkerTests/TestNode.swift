// A node with pods and a machine outside, as network namespaces of this test alone: rules and routes are tried on the
// real kernel.
import API
import CLinux
import Glibc
import KernelNetwork
import Synchronization
import System
import TestSupport
import Testing

/// A test that needs root and `ip`.
let canMakeNamespaces = Abilities.canMakeHosts && Subprocess.find("ip") != nil

final class TestNode: Sendable {
    static let address = "10.89.77.1"
    static let outside = "10.89.77.2"
    /// Those of a node with both families.
    static let (addressV6, outsideV6) = ("fd89:77::1", "fd89:77::2")
    private static let count = Mutex(0)

    /// The node's namespace; its pods' and the outside machine's names begin with it.
    let name: String
    private let pods: [String]

    /// Pods have the addresses given; each hangs on a link of its own, as the `ptp` plugin makes it. With `isDual` the
    /// pod 10.244.1.2 also has fd00:10:244:1::2.
    init(pods: [String] = ["10.244.1.2", "10.244.1.3"], isDual: Bool = false) throws {
        let number = Self.count.withLock { count in
            count += 1
            return count
        }
        name = "tern-test-\(getpid())-\(number)"
        self.pods = pods
        for space in [name, "\(name)-out"] + pods.map(namespace(of:)) {
            try Subprocess.run(["ip", "netns", "add", space])
            try Subprocess.run(["ip", "-n", space, "link", "set", "lo", "up"])
            // As on a node: new addresses answer at once.
            if isDual { try insideNamespace(space) { try writeKernelSetting("net/ipv6/conf/default/accept_dad", "0") } }
        }
        try link("eth0", [Self.address + "/24"], "\(name)-out", "eth0", [Self.outside + "/24"])
        try Subprocess.run(["ip", "-n", "\(name)-out", "route", "add", "default", "via", Self.address])
        try Subprocess.run(["ip", "-n", name, "route", "add", "default", "via", Self.outside])
        for (i, pod) in pods.enumerated() {
            try link("veth\(i)", ["10.244.1.1/32"], namespace(of: pod), "eth0", ["\(pod)/32"])
            try Subprocess.run(["ip", "-n", name, "route", "add", pod, "dev", "veth\(i)"])
            try Subprocess.run(["ip", "-n", namespace(of: pod), "route", "add", "10.244.1.1", "dev", "eth0"])
            try Subprocess.run(["ip", "-n", namespace(of: pod), "route", "add", "default", "via", "10.244.1.1"])
        }
        try inside { [self] in try writeSetting("net/ipv4/ip_forward", "1") }
        if isDual { try addIPv6() }
    }

    private func addIPv6() throws {
        let gateway = "fd00:10:244:1::1"
        func ip(_ space: String, _ words: String) throws {
            try Subprocess.run(["ip", "-6", "-n", space] + words.split(separator: " ").map(String.init))
        }
        try ip(name, "addr add \(Self.addressV6)/64 dev eth0 nodad")
        try ip("\(name)-out", "addr add \(Self.outsideV6)/64 dev eth0 nodad")
        try ip("\(name)-out", "route add default via \(Self.addressV6)")
        try ip(name, "route add default via \(Self.outsideV6)")
        for (i, pod) in pods.enumerated() {
            let (space, own) = (namespace(of: pod), "fd00:10:244:1::\(pod.split(separator: ".").last ?? "")")
            try ip(name, "addr add \(gateway)/128 dev veth\(i) nodad")
            try ip(space, "addr add \(own)/128 dev eth0 nodad")
            try ip(name, "route add \(own) dev veth\(i)")
            try ip(space, "route add \(gateway) dev eth0")
            try ip(space, "route add default via \(gateway)")
        }
        try inside { try writeKernelSetting("net/ipv6/conf/all/forwarding", "1") }
    }

    deinit {
        for space in [name, "\(name)-out"] + pods.map(namespace(of:)) {
            do { try Subprocess.run(["ip", "netns", "delete", space]) } catch { Issue.record(error) }
        }
    }

    private func link(
        _ near: String, _ nearAddresses: [String], _ other: String, _ far: String, _ farAddresses: [String]
    ) throws {
        try Subprocess.run(
            ["ip", "-n", name, "link", "add", near, "type", "veth", "peer", "name", far, "netns", other])
        for (space, device, addresses) in [(name, near, nearAddresses), (other, far, farAddresses)] {
            for address in addresses { try Subprocess.run(["ip", "-n", space, "addr", "add", address, "dev", device]) }
            try Subprocess.run(["ip", "-n", space, "link", "set", device, "up"])
        }
    }

    private func namespace(of pod: String) -> String {
        "\(name)-\(pod.split(whereSeparator: { ".:".contains($0) }).last ?? "")"
    }

    func writeSetting(_ setting: String, _ value: String) throws { try writeKernelSetting(setting, value) }

    /// Where something runs.
    enum Place { case node, outside, pod(String) }

    /// Runs `body` on a thread that has entered the place's namespace.
    @discardableResult
    func inside<Value: Sendable>(
        _ place: Place = .node, _ body: @escaping @Sendable () throws -> Value
    ) throws -> Value {
        let space =
            switch place {
            case .node: name
            case .outside: "\(name)-out"
            case .pod(let address): namespace(of: address)
            }
        return try insideNamespace(space, body)
    }

    // MARK: - Traffic

    /// Answers every TCP connection and UDP packet on `address:port` with `name`, until the value returned goes.
    func serve(_ place: Place, _ address: String, _ port: UInt16, as name: String) throws -> TestServer {
        let sockets = try inside(place) {
            [try bound(SOCK_STREAM, address, port), try bound(SOCK_DGRAM, address, port)]
        }
        return TestServer(sockets, name)
    }

    /// The name of the server that answers, and the client's address as it saw it; nil when the connection is refused
    /// or nothing comes within a second.
    func ask(
        _ place: Place, _ address: String, _ port: UInt16, udp: Bool = false, from source: (String, UInt16)? = nil
    )
        throws -> String?
    {
        try inside(place) { try askHere(address, port, udp: udp, from: source) }
    }
}

/// In the caller's namespace.
func writeKernelSetting(_ setting: String, _ value: String) throws {
    let file = open("/proc/sys/\(setting)", O_WRONLY)
    #expect(file >= 0 && write(file, value, value.utf8.count) > 0, "\(setting)")
    close(file)
}

private func family(_ address: String) -> Int32 { address.contains(":") ? AF_INET6 : AF_INET }

/// As `TestNode.ask`, in the caller's namespace; nil when nothing comes in time.
func askHere(
    _ address: String, _ port: UInt16, udp: Bool = false, from source: (String, UInt16)? = nil,
    milliseconds: Int = 1000, sending packet: [UInt8] = [63]
) throws -> String? {
    let kind = udp ? SOCK_DGRAM : SOCK_STREAM
    let client =
        source == nil ? socket(family(address), Int32(kind.rawValue), 0) : try bound(kind, source!.0, source!.1)
    defer { close(client) }
    var wait = timeval(tv_sec: milliseconds / 1000, tv_usec: milliseconds % 1000 * 1000)
    for option in [SO_RCVTIMEO, SO_SNDTIMEO] {
        setsockopt(client, SOL_SOCKET, option, &wait, socklen_t(MemoryLayout<timeval>.size))
    }
    guard withAddress(address, port, { connect(client, $0, $1) }) == 0 else { return nil }
    if udp { send(client, packet, packet.count, 0) }
    var buffer = [UInt8](repeating: 0, count: 200)
    let count = recv(client, &buffer, buffer.count, 0)
    return count > 0 ? String(decoding: buffer[..<count], as: UTF8.self) : nil
}

/// Runs `body` on a thread that has entered a network namespace.
@discardableResult
func insideNamespace<Value: Sendable>(_ name: String, _ body: @escaping @Sendable () throws -> Value) throws -> Value {
    let outcome = Outcome<Value>()
    let work = ThreadWork {
        let result = Result<Value, any Error> { () throws -> Value in
            let path = "/run/netns/\(name)"
            guard tern_enter_network_namespace(path) == 0 else { throw FileError("setns", path) }
            return try body()
        }
        outcome.value.withLock { $0 = result }
    }
    var thread = pthread_t()
    pthread_create(
        &thread, nil,
        { raw in
            guard let raw else { return nil }
            Unmanaged<ThreadWork>.fromOpaque(raw).takeUnretainedValue().body()
            return nil
        }, Unmanaged.passUnretained(work).toOpaque())
    pthread_join(thread, nil)
    return try #require(outcome.value.withLock { $0 }).get()
}

/// The result of a test's thread.
private final class Outcome<Value: Sendable>: Sendable {
    let value = Mutex<Result<Value, any Error>?>(nil)
}

/// The work of a test's thread.
private final class ThreadWork {
    let body: () -> Void
    init(_ body: @escaping () -> Void) { self.body = body }
}

func withAddress<Value>(_ text: String, _ port: UInt16, _ body: (UnsafePointer<sockaddr>, socklen_t) -> Value) -> Value
{
    if family(text) == AF_INET6 {
        var address = sockaddr_in6()
        address.sin6_family = sa_family_t(AF_INET6)
        address.sin6_port = port.bigEndian
        inet_pton(AF_INET6, text, &address.sin6_addr)
        return withUnsafePointer(to: &address) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                body($0, socklen_t(MemoryLayout<sockaddr_in6>.size))
            }
        }
    }
    var address = sockaddr_in()
    address.sin_family = sa_family_t(AF_INET)
    address.sin_port = port.bigEndian
    inet_pton(AF_INET, text, &address.sin_addr)
    return withUnsafePointer(to: &address) {
        $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { body($0, socklen_t(MemoryLayout<sockaddr_in>.size)) }
    }
}

/// A socket of the calling thread's namespace, bound and, for TCP, listening unless the port is a client's.
func bound(_ kind: __socket_type, _ address: String, _ port: UInt16) throws -> Int32 {
    let descriptor = socket(family(address), Int32(kind.rawValue), 0)
    guard withAddress(address, port, { bind(descriptor, $0, $1) }) == 0 else {
        let code = errno
        close(descriptor)
        throw FileError("connect", "\(address):\(port)", code)
    }
    return descriptor
}

/// Answers with a name and the client's address; its sockets stay in the namespace in which they were made.
final class TestServer: Sendable {
    private let thread: Thread

    /// The first socket takes connections, the second packets.
    init(_ sockets: [Int32], _ name: String) {
        listen(sockets[0], 16)
        thread = Thread(sockets, name)
        thread.start()
    }

    deinit { thread.stop() }

    private final class Thread: Sendable {
        let sockets: [Int32]
        let name: String
        let state = Mutex<(isStopped: Bool, thread: pthread_t?)>((false, nil))

        init(_ sockets: [Int32], _ name: String) { (self.sockets, self.name) = (sockets, name) }

        func start() {
            var thread = pthread_t()
            pthread_create(
                &thread, nil,
                { raw in
                    guard let raw else { return nil }
                    Unmanaged<Thread>.fromOpaque(raw).takeRetainedValue().loop()
                    return nil
                }, Unmanaged.passRetained(self).toOpaque())
            state.withLock { $0.thread = thread }
        }

        func stop() {
            state.withLock { $0.isStopped = true }
            if let thread = state.withLock({ $0.thread }) { pthread_join(thread, nil) }
            for socket in sockets { close(socket) }
        }

        func loop() {
            while !state.withLock({ $0.isStopped }) {
                var waits = sockets.map { pollfd(fd: $0, events: Int16(POLLIN), revents: 0) }
                guard poll(&waits, nfds_t(waits.count), 20) > 0 else { continue }
                var client = sockaddr_storage()
                var length = socklen_t(MemoryLayout<sockaddr_storage>.size)
                withUnsafeMutablePointer(to: &client) {
                    $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { client in
                        if waits[0].revents != 0 {
                            let connection = accept(sockets[0], client, &length)
                            let text = answer(client)
                            send(connection, text, text.utf8.count, Int32(MSG_NOSIGNAL))
                            close(connection)
                        } else {
                            var byte: UInt8 = 0
                            recvfrom(sockets[1], &byte, 1, 0, client, &length)
                            let text = answer(client)
                            sendto(sockets[1], text, text.utf8.count, 0, client, length)
                        }
                    }
                }
            }
        }

        private func answer(_ client: UnsafePointer<sockaddr>) -> String {
            // The address stands behind family, port and, with IPv6, 4 more bytes.
            let isV6 = client.pointee.sa_family == sa_family_t(AF_INET6)
            let bytes = UnsafeRawBufferPointer(start: UnsafeRawPointer(client) + (isV6 ? 8 : 4), count: isV6 ? 16 : 4)
            return "\(name) \(IPAddress(bytes: Array(bytes))?.description ?? "?")"
        }
    }
}
