// Tells systemd that this service is ready or stopping, by the protocol of sd_notify(3): datagrams to the socket in
// $NOTIFY_SOCKET. A failed notification must never fail the service.
import CLinux
import Glibc

package enum SystemdNotifier {
    private static let variableName = "NOTIFY_SOCKET"
    private static let sendTimeoutSeconds = 5

    /// The name of the notification socket; nil if no service manager listens. The variable is removed, so that child
    /// processes do not send notices for this one.
    private static let socketName: String? = {
        guard let name = getenv(variableName).map({ String(cString: $0) }), !name.isEmpty else { return nil }
        unsetenv(variableName)
        return name
    }()

    /// Reads and removes the variable. Call it before other programs are started.
    package static func prepare() { _ = socketName }

    /// Reports readiness. A service that only waits for other machines counts as ready, so that starting machines one
    /// after the other does not block.
    package static func ready(_ status: String) { send("READY=1\nSTATUS=\(status)") }

    /// Reports that the service is stopping. The process must then exit, or systemd kills it after the stop timeout.
    package static func stopping() { send("STOPPING=1") }

    /// Restores the environment variable, for a program that replaces this one in the same process.
    package static func prepareReplacement() { if let socketName { setenv(variableName, socketName, 1) } }

    private static func send(_ text: String) {
        guard let socketName else { return }
        do { try send(text, to: socketName) } catch { printError("the service manager at \(socketName): \(error)") }
    }

    private static func send(_ text: String, to name: String) throws(CommandFailure) {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        // `@` marks an abstract socket. Its name begins with a zero byte, and the address length must be exact.
        let bytes = name.hasPrefix("@") ? [0] + Array(name.utf8.dropFirst()) : Array(name.utf8)
        guard name.hasPrefix("/") || name.hasPrefix("@"), bytes.count < MemoryLayout.size(ofValue: address.sun_path)
        else { throw CommandFailure("not a valid Unix socket address") }
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: bytes) }
        let length = MemoryLayout<sa_family_t>.size + bytes.count
        let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue) | Int32(SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { throw CommandFailure(String(cString: strerror(errno))) }
        defer { close(descriptor) }
        var timeout = timeval(tv_sec: sendTimeoutSeconds, tv_usec: 0)
        setsockopt(descriptor, SOL_SOCKET, SO_SNDTIMEO, &timeout, socklen_t(MemoryLayout<timeval>.size))
        let sent = withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                sendto(descriptor, text, text.utf8.count, Int32(MSG_NOSIGNAL), $0, socklen_t(length))
            }
        }
        guard sent == text.utf8.count else { throw CommandFailure(String(cString: strerror(errno))) }
    }
}
