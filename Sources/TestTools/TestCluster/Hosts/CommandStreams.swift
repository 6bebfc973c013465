// The standard streams of the user's command. Each round gets the same input, and its output goes to a log for the
// report. A round that runs alone also shows its output, and reads the terminal if there is one.
import Glibc
import Synchronization
import System

/// The input of this process, which it reads only as far as a round has asked for it: it may never end.
final class RecordedInput: Sendable {
    private static let bytesMax: Int = 64 << 20
    private static let chunkBytes: Int = 65536
    private let state: Mutex<(bytes: [UInt8], hasEnded: Bool)> = Mutex(([], isatty(STDIN_FILENO) == 1))

    /// The next bytes that have arrived, perhaps none; nil at the end of the input.
    func bytes(from offset: Int) throws -> [UInt8]? {
        try state.withLock { state in
            var event = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
            if offset == state.bytes.count, !state.hasEnded, Glibc.poll(&event, 1, 0) > 0 {
                guard offset < Self.bytesMax else {
                    throw TestObstacle("each round gets the same input, which can have at most 64 MiB: use a file")
                }
                var chunk = [UInt8](repeating: 0, count: Self.chunkBytes)
                let count = read(STDIN_FILENO, &chunk, chunk.count)
                state.bytes += chunk.prefix(max(0, count))
                state.hasEnded = count == 0 || (count < 0 && errno != EINTR && errno != EAGAIN)
            }
            if offset == state.bytes.count, state.hasEnded { return nil }
            return Array(state.bytes[offset...].prefix(Self.chunkBytes))
        }
    }
}

struct CommandStreams {
    private typealias Pipe = (reader: OpenFile, writer: OpenFile)

    /// One call of `pump` moves at most so many chunks of each stream, so that it ends.
    private static let chunksMax: Int = 64
    private let input: RecordedInput
    private let isAlone: Bool
    private let log: OpenFile
    /// This process keeps both ends of each pipe, so that no write fails for want of a reader.
    private let source: OpenFile
    private var feed: OpenFile?
    private var fed: Int = 0
    private let outputs: [Pipe]

    init(_ input: RecordedInput, log path: String, isAlone: Bool) throws {
        let file = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o644)
        guard file >= 0 else { throw FileError("open", path) }
        (self.input, self.isAlone, log) = (input, isAlone, OpenFile(file, path))
        let (inward, outputs) = (try Self.pipe(), [try Self.pipe(), try Self.pipe()])
        for own in [inward.writer] + outputs.map(\.reader) { _ = fcntl(own.descriptor, F_SETFL, O_NONBLOCK) }
        (source, feed, self.outputs) = (inward.reader, inward.writer, outputs)
    }

    private static func pipe() throws -> Pipe {
        var ends: [Int32] = [0, 0]
        guard Glibc.pipe(&ends) == 0 else { throw FileError("create", "a pipe") }
        return (OpenFile(ends[0], "a pipe"), OpenFile(ends[1], "a pipe"))
    }

    /// The command's input, output and errors.
    var descriptors: [Int32] {
        let first = isAlone && isatty(STDIN_FILENO) == 1 ? STDIN_FILENO : source.descriptor
        return [first] + (isAlone ? outputs.map(\.writer.descriptor) : [log.descriptor, log.descriptor])
    }

    /// Moves the bytes that are ready, in both directions.
    mutating func pump() throws {
        for _ in 0..<Self.chunksMax {
            guard let pipe = feed else { break }
            guard let bytes = try input.bytes(from: fed) else {
                feed = nil
                break
            }
            let count = write(pipe.descriptor, bytes, bytes.count)
            guard count > 0 else { break }
            fed += count
        }
        guard isAlone else { return }
        for (pipe, own) in zip(outputs, [STDOUT_FILENO, STDERR_FILENO]) { try show(pipe.reader, on: own) }
    }

    /// A reader that has gone away, as after `| head`, does not end the test.
    private func show(_ pipe: OpenFile, on own: Int32) throws {
        var chunk = [UInt8](repeating: 0, count: 65536)
        for _ in 0..<Self.chunksMax {
            let count = read(pipe.descriptor, &chunk, chunk.count)
            guard count > 0 else { return }
            var rest = chunk[..<count]
            try log.append(Array(rest))
            while !rest.isEmpty {
                let written = rest.withUnsafeBytes { write(own, $0.baseAddress, $0.count) }
                guard written > 0 || errno == EINTR else { break }
                rest = rest.dropFirst(max(0, written))
            }
        }
    }
}
