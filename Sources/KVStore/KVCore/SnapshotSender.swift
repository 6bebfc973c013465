// One outgoing snapshot: the chunks on their way, and how many may be. No chunk is repeated because time has passed.
// Without answers, the sender asks two questions, which travel behind the chunks: one for the receiver's position, and
// one for an echo. The echo proves that all earlier chunks have arrived or are lost, and only then are they resent.
import Raft

extension SnapshotChunk {
    /// A chunk that no receiver expects. Every build answers it with its position in the transfer, or declines it if it
    /// does not know the transfer.
    static func question(transfer: UInt64) -> SnapshotChunk {
        SnapshotChunk(transfer: transfer, sequence: .max, data: [])
    }

    package var isQuestion: Bool { sequence == .max }
}

/// How far a snapshot has come, in bytes as they count for the quota.
package struct TransferProgress: Hashable, Sendable {
    package var peer: PeerID
    package var bytes: Int
    package var totalBytes: Int
}

struct SnapshotSender: Sendable {
    private struct Unanswered {
        let chunk: SnapshotChunk
        /// The source's progress after this chunk.
        let progressBytes: Int
        var sentAt: Int64 = 0
    }

    /// The limit on the chunks that wait for their answer, which one chunk may exceed.
    static let windowBytesMax: Int = 8 << 20
    /// The window grows while answers come sooner than this, and the sender asks after so long without one.
    static let answerMilliseconds: Int64 = 500

    let peer: PeerID
    let transfer: UInt64
    let metadata: SnapshotMetadata
    let isRepair: Bool
    var lastHeardAt: Int64
    private(set) var progress: TransferProgress
    private var source: SnapshotSource
    /// Goes with the last chunk.
    private let message: Message
    private var unanswered: [Unanswered] = []
    /// So many of `unanswered` are on their way. The others were lost.
    private var sentCount: Int = 0
    /// The sequence number of the chunk that the receiver expects.
    private var position: UInt64 = 0
    private var windowBytes: Int = 0
    /// The number of chunks that were sent. An echo counts only if none was sent after its question.
    private var sends: UInt64 = 0
    private var sendsAtQuestion: UInt64 = 0
    private var quietSince: Int64

    init(
        _ source: SnapshotSource, _ metadata: SnapshotMetadata, _ message: Message, transfer: UInt64, isRepair: Bool,
        now: Int64
    ) {
        (self.source, self.metadata, self.message) = (source, metadata, message)
        (peer, self.transfer, self.isRepair) = (message.to, transfer, isRepair)
        (lastHeardAt, quietSince) = (now, now)
        progress = TransferProgress(peer: message.to, bytes: 0, totalBytes: source.totalBytes)
    }

    var isDone: Bool { source.isDone && unanswered.isEmpty }

    /// The ID of a transfer that does not exist, so that the receiver declines it.
    var echo: UInt64 { transfer &+ (1 << 63) &+ (sends << 32) }

    /// The chunks for which the window has room.
    mutating func takeChunks(now: Int64) -> [SnapshotChunk] {
        var chunks: [SnapshotChunk] = []
        var bytes: Int = unanswered.prefix(sentCount).reduce(0) { $0 + $1.chunk.data.count }
        while sentCount == 0 || bytes < windowBytes, sentCount < unanswered.count || loadChunk() {
            unanswered[sentCount].sentAt = now
            chunks.append(unanswered[sentCount].chunk)
            bytes += unanswered[sentCount].chunk.data.count
            (sentCount, sends, quietSince) = (sentCount + 1, sends + 1, now)
        }
        return chunks
    }

    private mutating func loadChunk() -> Bool {
        guard !source.isDone else { return false }
        var chunk = SnapshotChunk(
            transfer: transfer, sequence: position + UInt64(unanswered.count), data: source.next(), isRepair: isRepair)
        if source.isDone { chunk.message = message }
        unanswered.append(Unanswered(chunk: chunk, progressBytes: source.progressBytes))
        return true
    }

    /// Takes the receiver's position, and returns what to send.
    mutating func advance(to next: UInt64, now: Int64) -> [SnapshotChunk] {
        lastHeardAt = now
        // The receiver may have met a gap.
        if next == position, sendsAtQuestion != sends { return ask(now: now) }
        guard next > position, next - position <= UInt64(unanswered.count) else { return [] }
        let count: Int = Int(next - position)
        for answered in unanswered.prefix(count) {
            let isPrompt: Bool = now - answered.sentAt < Self.answerMilliseconds
            windowBytes = isPrompt ? min(Self.windowBytesMax, windowBytes + answered.chunk.data.count) : windowBytes / 2
            progress.bytes = answered.progressBytes
        }
        unanswered.removeFirst(count)
        (position, sentCount, quietSince) = (next, max(0, sentCount - count), now)
        return takeChunks(now: now)
    }

    /// Takes the answer to `echo`, and returns what to send: the chunks that are still unanswered were lost.
    mutating func resume(now: Int64) -> [SnapshotChunk] {
        (lastHeardAt, sentCount, windowBytes) = (now, 0, 0)
        return takeChunks(now: now)
    }

    mutating func askIfQuiet(now: Int64) -> [SnapshotChunk] {
        now - quietSince >= Self.answerMilliseconds ? ask(now: now) : []
    }

    private mutating func ask(now: Int64) -> [SnapshotChunk] {
        (quietSince, sendsAtQuestion) = (now, sends)
        return [.question(transfer: transfer), .question(transfer: echo)]
    }
}
