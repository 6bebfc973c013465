// Streams a container's log: the requested tail, then new output, across rotations, until the container exits. It holds
// at most one block of the file in memory, and waits for a slow client.
import Glibc
import NIOCore
import NetHTTP
import NodeHost
import Pods
import Synchronization
import System

package struct LogStreamer: Sendable {
    private static let blockBytes = 64 << 10
    private static let pollInterval: Duration = .milliseconds(100)

    private let path: String
    private let container: String
    private let options: LogOptions
    private let isRunning: @Sendable () async -> Bool

    /// `container` is the container's ID, which Docker uses in the name of the log file.
    package init(
        path: String, of container: String = "", options: LogOptions,
        isRunning: @escaping @Sendable () async -> Bool
    ) {
        (self.path, self.container) = (path, container)
        self.options = options
        self.isRunning = isRunning
    }

    package func run(_ response: HTTPResponseWriter) async {
        let isClosed = Atomic<Bool>(false)
        let connection = ClosedFlag(isClosed)
        response.onClose { connection.close() }
        let file: OpenFile
        let size: Int64
        let start: Int64
        do throws(FileError) {
            file = try LogFile.open(path, of: container)
            size = try LogFile.endOfLines(file, size: file.status?.size ?? 0)
            start =
                try options.tailLines.map { lines throws(FileError) in
                    try LogFile.offset(ofLast: lines, file, size: size)
                } ?? 0
        } catch {
            return response.plain(error.isMissing ? 404 : 500, "failed to open log file: \(error)")
        }
        response.sendHead(status: 200, headers: [("content-type", "text/plain")])
        // Without `follow`, stop at the file's current end, even if the container keeps writing.
        let end = options.follow ? Int64.max : size
        var cursor = Cursor(offset: start, end: end, bytesLeft: options.limitBytes ?? .max)
        do throws(FileError) {
            try await copy(file, &cursor, response, connection)
        } catch {
            // Reset the stream, which is the only way to report an error after the headers have been sent.
            return response.reset()
        }
        response.end()
    }

    private struct Cursor {
        var offset: Int64
        /// The offset at which to stop; `Int64.max` when following.
        let end: Int64
        /// The number of bytes that may still be sent (`limitBytes`).
        var bytesLeft: Int
        /// The start of an incomplete line from the previous block.
        var partialLine: [UInt8] = []
        /// False after a record that the runtime marked as partial, so that its continuation gets no timestamp.
        var isAtLineStart = true

        mutating func rewind() { (offset, partialLine) = (0, []) }
    }

    /// Sends the log from the cursor on. When following, it polls for new output and switches to rotated files.
    private func copy(
        _ first: OpenFile, _ cursor: inout Cursor, _ response: HTTPResponseWriter, _ connection: ClosedFlag
    )
        async throws(FileError)
    {
        var file = first
        while !connection.isClosed && cursor.bytesLeft > 0 {
            // Check whether the container runs and whether the file was rotated before reading, so that the file's last
            // lines are not missed.
            let shouldKeepFollowing = options.follow ? await isRunning() : false
            let next = try successor(of: file)
            // The file was truncated, so start again at its beginning.
            if let size = file.status?.size, size < cursor.offset { cursor.rewind() }
            let didRead = try await readAll(file, &cursor, response, connection)
            if let next {
                file = next
                cursor.rewind()
                continue
            }
            if !shouldKeepFollowing && (!didRead || cursor.offset >= cursor.end) { return }
            await pause()
        }
    }

    private func pause() async { do { try await Task.sleep(for: Self.pollInterval) } catch { return } }

    /// The file that replaced a followed file in a rotation. It is nil while the new file is missing or empty, because
    /// the runtime may still write to the old one.
    private func successor(of file: OpenFile) throws(FileError) -> OpenFile? {
        guard options.follow else { return nil }
        do throws(FileError) {
            let fileAtPath = try LogFile.open(path, of: container)
            guard let status = fileAtPath.status, status.size > 0, status.inode != file.status?.inode else {
                return nil
            }
            return fileAtPath
        } catch {
            guard error.code == ENOENT else { throw error }
            return nil
        }
    }

    /// Sends everything up to the file's current end. Returns whether anything was read.
    private func readAll(
        _ file: OpenFile, _ cursor: inout Cursor, _ response: HTTPResponseWriter, _ connection: ClosedFlag
    )
        async throws(FileError) -> Bool
    {
        var didRead = false
        var block = [UInt8](repeating: 0, count: Self.blockBytes)
        while !connection.isClosed && cursor.bytesLeft > 0 {
            let wanted = Int(min(Int64(block.count), cursor.end - cursor.offset))
            let count = wanted > 0 ? pread(file.descriptor, &block, wanted, off_t(cursor.offset)) : 0
            guard count >= 0 else { throw FileError("read", path) }
            if count == 0 { return didRead }
            didRead = true
            cursor.offset += Int64(count)
            let out = translate(block[..<count], &cursor)
            if out.readableBytes > 0 { response.write(out) }
            await response.waitUntilWritable()
        }
        return didRead
    }

    /// Converts complete lines to the client's format. An incomplete last line is kept in the cursor for the next call.
    private func translate(_ bytes: ArraySlice<UInt8>, _ cursor: inout Cursor) -> ByteBuffer {
        var out = ByteBuffer()
        var pending = cursor.partialLine + bytes
        cursor.partialLine = []
        var start = pending.startIndex
        while let end = pending[start...].firstIndex(of: UInt8(ascii: "\n")), cursor.bytesLeft > 0 {
            if let line = LogLine(pending[start..<end]) { append(line, &out, &cursor) }
            start = end + 1
        }
        pending.removeSubrange(..<start)
        cursor.partialLine = pending
        return out
    }

    private func append(_ line: LogLine, _ out: inout ByteBuffer, _ cursor: inout Cursor) {
        if let stream = options.stream, stream != line.stream { return }
        if let since = options.since, let time = TimeText.parse(line.time), time < since { return }
        let timestamp = options.timestamps && cursor.isAtLineStart ? Array((line.time + " ").utf8) : []
        cursor.isAtLineStart = !line.isPartial
        let bytes = (timestamp + line.bytes).prefix(cursor.bytesLeft)
        cursor.bytesLeft -= bytes.count
        out.writeBytes(bytes)
    }
}

/// A flag that is set once, from any thread.
final class ClosedFlag: Sendable {
    private let flag: Atomic<Bool>
    init(_ flag: consuming Atomic<Bool>) { self.flag = flag }
    var isClosed: Bool { flag.load(ordering: .relaxed) }
    func close() { flag.store(true, ordering: .relaxed) }
}

extension HTTPResponseWriter {
    /// Waits until the socket can accept more data or the client has disconnected.
    func waitUntilWritable() async {
        guard !isWritable else { return }
        // `onWritable` also calls back when the response ends.
        await withCheckedContinuation { continuation in onWritable { continuation.resume() } }
    }
}
