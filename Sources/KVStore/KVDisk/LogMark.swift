// The file `raft.mark`, which records how far the Raft log was durably saved. It is written after the log, so it may
// lag behind the log but is never ahead of it. A log that ends before the mark has therefore lost entries, and the
// member must not vote until it has fetched them again.
import Glibc
import KVCore
import Raft

/// The end of the log, term and vote as they were durable when the mark was written.
package struct LogMark: Hashable, Sendable {
    package var term = Term.zero
    package var vote: PeerID?
    package var index = LogIndex.zero
    /// The chained checksum of the log's entry at `index`; 0 if it is not known.
    var entryChecksum: UInt64 = 0
}

extension LogMark {
    package static let bytes = 48

    /// Decodes a mark; nil if it is torn, altered or was never written.
    package init?(decoding bytes: [UInt8]) {
        guard bytes.count == Self.bytes else { return nil }
        var reader = ByteReader(bytes)
        do throws(DecodeError) {
            let words = [
                try reader.fixed(), try reader.fixed(), try reader.fixed(), try reader.fixed(), try reader.fixed(),
                try reader.fixed()
            ]
            // The words are: format (1), term, vote + 1 (0 for no vote), index, the entry's checksum, own checksum.
            guard words[5] == LogMark.checksum(words[0..<5]), words[0] == 1 else { return nil }
            let vote = words[2] == 0 ? nil : PeerID(words[2] &- 1)
            self.init(term: Term(words[1]), vote: vote, index: LogIndex(words[3]), entryChecksum: words[4])
        } catch { return nil }
    }

    func encode() -> [UInt8] {
        let words: [UInt64] = [1, term.rawValue, vote.map { $0.rawValue &+ 1 } ?? 0, index.rawValue, entryChecksum]
        var writer = ByteWriter(capacity: Self.bytes)
        for word in words { writer.put(fixed: word) }
        writer.put(fixed: LogMark.checksum(words[...]))
        return writer.bytes
    }

    private static func checksum(_ words: ArraySlice<UInt64>) -> UInt64 {
        var hash = Hash64()
        for word in words { hash.add(word) }
        return hash.value
    }
}

/// The file `raft.mark`. It is overwritten in place: a torn write fails the checksum, and the mark then counts as
/// absent.
final class LogMarkFile: Sendable {
    private let descriptor: Int32
    private let path: String
    private let readCall: ReadCall

    init(path: String, read: @escaping ReadCall = FileReading.systemRead) throws(DiskError) {
        self.path = path
        readCall = read
        descriptor = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw .failed("\(path): errno \(errno)") }
        try CopyOnWrite.reserveBlock(descriptor, path)
    }

    deinit { close(descriptor) }

    /// The stored bytes; nil if the file is too short or cannot be read.
    func read() -> [UInt8]? {
        var bytes = [UInt8](repeating: 0, count: LogMark.bytes)
        return readCall(descriptor, &bytes, bytes.count, 0) == bytes.count ? bytes : nil
    }

    /// Whether the mark is unreadable. A damaged log then cannot be distinguished from an intact one.
    func isUnreadable() throws(DiskError) -> Bool {
        var byte: UInt8 = 0
        while readCall(descriptor, &byte, 1, 0) < 0 {
            if FileReading.isDataLoss(errno) { return true }
            guard errno == EINTR else { throw .errno("\(path): read") }
        }
        return false
    }

    /// Overwrites the mark. Pass `isSynced: true` before truncating the log, because the mark must be durable first.
    func write(_ bytes: [UInt8], isSynced: Bool) throws(DiskError) {
        guard pwrite(descriptor, bytes, bytes.count, 0) == bytes.count else { throw LogSegment.error(path) }
        if isSynced, fdatasync(descriptor) != 0 { throw .failed("\(path): fdatasync: errno \(errno)") }
    }
}
