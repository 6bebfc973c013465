// The socket between a command and a keeper, the process that holds one of its faults (decision 0088). The keeper
// reports in lines. The command sends nothing: the end of its side, also by SIGKILL, tells the keeper to heal.
import CLinux
import Glibc
import Synchronization
import System

package final class KeeperLine: Sendable {
    package enum News: Equatable, Sendable {
        case acts
        case healed
        case failed(String)
    }

    private static let bytesMax: Int = 4096
    private let socket: OpenFile
    private let received: Mutex<(bytes: [UInt8], isClosed: Bool)> = Mutex(([], false))

    /// The keeper's end.
    package init() { socket = OpenFile(Subprocess.firstInheritedDescriptor, "the command's socket") }

    private init(_ descriptor: Int32) { socket = OpenFile(descriptor, "a keeper's socket") }

    /// Starts a keeper in a session of its own, which the signals of a terminal do not reach.
    static func launch(_ command: [String], log: String) throws -> (line: KeeperLine, pid: pid_t) {
        var ends: [Int32] = [0, 0]
        guard socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends) == 0 else {
            throw FileError("create", "a socket")
        }
        defer { close(ends[1]) }
        let line = KeeperLine(ends[0])
        return (line, try Subprocess.launch(command, log: log, keeping: [ends[1]]))
    }

    /// A command that has died needs no news.
    package func tell(_ news: News) {
        let text: String =
            switch news {
            case .acts: "acts"
            case .healed: "healed"
            case .failed(let reason): "failed " + reason.split(whereSeparator: \.isNewline).joined(separator: "; ")
            }
        let bytes = Array(text.utf8.prefix(Self.bytesMax / 2)) + [UInt8(ascii: "\n")]
        _ = send(socket.descriptor, bytes, bytes.count, Int32(MSG_NOSIGNAL))
    }

    /// Tells the keeper to heal.
    func release() { shutdown(socket.descriptor, Int32(SHUT_WR)) }

    /// Whether the other side has ended.
    package var isClosed: Bool { receive().isClosed }

    /// Everything that the keeper has said so far.
    var news: [News] {
        receive().bytes.split(separator: UInt8(ascii: "\n")).map { bytes in
            let text = String(decoding: bytes, as: UTF8.self)
            return text == "acts" ? .acts : text == "healed" ? .healed : .failed(String(text.dropFirst(7)))
        }
    }

    private func receive() -> (bytes: [UInt8], isClosed: Bool) {
        received.withLock { state in
            var buffer = [UInt8](repeating: 0, count: Self.bytesMax)
            while !state.isClosed {
                let count = recv(socket.descriptor, &buffer, buffer.count, Int32(MSG_DONTWAIT))
                if count < 0, errno == EAGAIN || errno == EINTR { break }
                state.isClosed = count <= 0 || state.bytes.count > Self.bytesMax
                state.bytes += buffer.prefix(max(0, count))
            }
            return state
        }
    }
}
