// etcd's `Maintenance.Snapshot` call: streams the whole store as a file that etcd can restore, followed by its SHA-256.
// The file is sent while it is generated. The generating thread waits for a slow client for a few seconds in total.
// After that it spools the rest to a temporary file in the data directory, so that it can release the state.
import Crypto
import Dispatch
import Glibc
import KVCore
import KVReplica
import Logging
import NIOCore
import NIOPosix
import NetGRPC
import Protobuf
import Raft
import Synchronization

/// Limits the snapshots that are being made or sent.
final class SnapshotSlots: Sendable {
    static let slotsMax = 2
    private let inUse = Mutex(0)

    /// Takes a slot; nil if all are in use.
    func acquire() -> SnapshotSlot? {
        inUse.withLock { inUse in
            guard inUse < Self.slotsMax else { return nil }
            inUse += 1
            return SnapshotSlot(self)
        }
    }

    fileprivate func release() { inUse.withLock { $0 -= 1 } }
}

/// The permission to produce one snapshot. It is held until the work ends, even if the client disconnects earlier.
final class SnapshotSlot: Sendable {
    private let slots: SnapshotSlots
    private let isHeld = Atomic<Bool>(true)

    fileprivate init(_ slots: SnapshotSlots) { self.slots = slots }

    func release() { if isHeld.exchange(false, ordering: .relaxed) { slots.release() } }

    deinit { release() }
}

extension EtcdService {
    func snapshot(_ call: GRPCServerCall, _ message: [UInt8]) throws(GRPCStatus) {
        guard !replica.isQuarantined else { throw EtcdStatus.corrupt }
        guard let slot = snapshotSlots.acquire() else {
            throw EtcdStatus.tooManySnapshots
        }
        Task { [self] in
            // An export is a consistent copy of the keys, leases and members, with access to the history.
            guard let export = await replica.export() else { return call.finish(EtcdStatus.stopped) }
            // The state may have been replaced since the call was permitted.
            if let refused = permissionError(call, .root, export.snapshot.view.auth) { return call.finish(refused) }
            BulkWork.threads.submit { [self] state in
                guard case .active = state else { return call.finish(EtcdStatus.stopped) }
                do {
                    // The closure tells the writer whether the snapshot is still wanted. `plan` computes the size.
                    var writer = SnapshotWriter(export) { !call.isClosed }
                    let plan = try writer.plan()
                    let stream = SnapshotStream(self, call, slot, totalBytes: plan.bytes)
                    try writer.write(plan) { try stream.deliver($0) }
                    try stream.end()
                } catch {
                    guard !call.isClosed else { return }
                    replica.configuration.logger.error("cannot create a snapshot", metadata: ["error": "\(error)"])
                    call.finish(EtcdStatus.corruptSnapshot)
                }
            }
        }
    }
}

/// An unlinked temporary file for the part of a snapshot that a slow client has not read yet. The file disappears when
/// this object is released.
private final class SnapshotSpool: Sendable {
    private let descriptor: Int32

    init(in directory: String) throws {
        var template = Array("\(directory)/snapshot-XXXXXX".utf8CString)
        descriptor = mkstemp(&template)
        guard descriptor >= 0 else { throw BoltError("\(directory): \(String(cString: strerror(errno)))") }
        _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
        unlink(template)
    }

    deinit { close(descriptor) }

    func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws {
        try DescriptorBytes.write(bytes, to: descriptor, at: offset)
    }

    func read(at offset: Int, _ count: Int) throws -> [UInt8] {
        try DescriptorBytes.read(descriptor, at: offset, count)
    }
}

/// Streams one snapshot to one client. A pool thread generates the file and sends it directly, or writes it to the
/// spool if the client is slow. The call's event loop sends the spooled part.
private final class SnapshotStream: @unchecked Sendable {
    /// Size of one message.
    private static let pieceBytes = BoltWriter.pieceBytes
    /// The maximum number of bytes that may be queued for the client before the thread waits.
    private static let queuedBytesMax = 4 << 20
    /// How long the thread waits for the client at a time. `totalWaitMillisecondsMax` limits the sum of these waits.
    private static let waitMilliseconds = 200
    private static let totalWaitMillisecondsMax: Int64 = 5000

    /// State shared by the thread and the event loop. No disk access happens under this lock: the event loop has other
    /// calls.
    private struct State {
        /// The spool for pieces that have to wait; nil while all were sent directly.
        var spool: SnapshotSpool?
        /// The bytes that the thread has written to the spool.
        var spoolBytesWritten = 0
        /// The bytes that the event loop has read from the spool.
        var spoolBytesRead = 0
        /// The bytes of the file that were sent, directly or from the spool.
        var sent = 0
        /// The digest that follows the last piece; nil until it is computed.
        var digest: [UInt8]?
        /// The timer that aborts the call if the client stops reading.
        var stallTimer: Scheduled<Void>?
    }
    private let service: EtcdService
    private let call: GRPCServerCall
    private let slot: SnapshotSlot
    private let totalBytes: Int
    private let state = Mutex(State())
    /// Wakes the waiting thread when the client can take more.
    private let writable = DispatchSemaphore(value: 0)
    private let digest = SnapshotDigest()
    // The milliseconds that the thread has waited for the client so far. Only the thread uses this.
    private var waitedMilliseconds: Int64 = 0

    init(_ service: EtcdService, _ call: GRPCServerCall, _ slot: SnapshotSlot, totalBytes: Int) {
        self.service = service
        self.call = call
        self.slot = slot
        self.totalBytes = totalBytes
    }

    /// Called by the thread with the next piece.
    func deliver(_ piece: UnsafeRawBufferPointer) throws {
        guard !call.isClosed else { throw SnapshotCancelled() }
        let isDirect = state.withLock { $0.spool == nil }
        guard isDirect, waitForClientCapacity() else { return try appendToSpool(piece) }
        for start in stride(from: 0, to: piece.count, by: Self.pieceBytes) {
            let (message, blob) = send(
                UnsafeRawBufferPointer(rebasing: piece[start..<min(start + Self.pieceBytes, piece.count)]))
            digest.add(message, blob)
        }
    }

    /// Called by the thread after the last piece.
    func end() throws {
        let fileDigest = digest.finish()
        let isDirect = state.withLock { state in
            state.digest = fileDigest
            return state.spool == nil
        }
        if isDirect { finish() }
    }

    /// Blocks briefly until the client can take more. Returns false if it cannot, so that the rest must be spooled.
    private func waitForClientCapacity() -> Bool {
        while call.pendingBytes >= Self.queuedBytesMax, !call.isClosed {
            let millisecondsLeft = Self.totalWaitMillisecondsMax - waitedMilliseconds
            guard millisecondsLeft > 0 else { return false }
            let pendingBefore = call.pendingBytes
            call.onWritable { [writable] in writable.signal() }
            let began = DispatchTime.now().uptimeNanoseconds
            let limit = DispatchTime.now() + .milliseconds(min(Self.waitMilliseconds, Int(millisecondsLeft)))
            let isWritable = writable.wait(timeout: limit) == .success
            waitedMilliseconds += Int64((DispatchTime.now().uptimeNanoseconds - began) / 1_000_000)
            guard isWritable || call.pendingBytes < pendingBefore else { return false }
        }
        return true
    }

    /// Appends a piece to the spool. The first such piece creates the spool and starts the sending from it.
    private func appendToSpool(_ piece: UnsafeRawBufferPointer) throws {
        let directory = service.configuration.snapshotDirectory ?? service.replica.configuration.dataDirectory
        let (existingSpool, offset) = state.withLock { ($0.spool, $0.spoolBytesWritten) }
        if existingSpool == nil, case .unmounted(let point)? = service.replica.status.fileTrouble {
            throw BoltError("a slow client's snapshot needs the disk at \(point), which is unmounted")
        }
        let spool = try existingSpool ?? SnapshotSpool(in: directory)
        try spool.write(piece, at: offset)
        for start in stride(from: 0, to: piece.count, by: Self.pieceBytes) {
            let part = Array(piece[start..<min(start + Self.pieceBytes, piece.count)])
            digest.add(part, part.indices)
        }
        state.withLock { state in
            state.spool = spool
            state.spoolBytesWritten += piece.count
        }
        if existingSpool == nil { drainSpoolWhenWritable() }
    }

    /// Sends a piece of the file. Returns the message, and the position of the piece in it.
    private func send(_ piece: UnsafeRawBufferPointer) -> (message: [UInt8], blob: Range<Int>) {
        let sent = state.withLock { state in
            state.sent += piece.count
            return state.sent
        }
        return send(piece, remaining: totalBytes - sent)
    }

    /// Sends one `SnapshotResponse`. `remaining` is the number of bytes of the file after this blob.
    private func send(_ blob: UnsafeRawBufferPointer, remaining: Int) -> (message: [UInt8], blob: Range<Int>) {
        var writer = ProtobufWriter(capacity: blob.count + 128)
        service.header().write(&writer)
        writer.int(2, max(0, remaining))
        writer.byteArray(3, blob)
        let end = writer.bytes.count
        writer.string(4, service.configuration.version)
        call.send(writer.bytes)
        return (writer.bytes, (end - blob.count)..<end)
    }

    /// Sends the digest and ends the call. Frees the slot once the call is writable again, so that a client that asks
    /// for the next snapshot right away is not refused.
    private func finish() {
        let fileDigest: [UInt8] = state.withLock { $0.digest ?? [] }
        fileDigest.withUnsafeBytes { _ = send($0, remaining: 0) }
        startStallTimer()
        call.onWritable { [self] in
            state.withLock { $0.stallTimer }?.cancel()
            slot.release()
        }
        call.finish()
    }
}

/// Computes the SHA-256 of the pieces in their order, on a queue of its own.
private final class SnapshotDigest: @unchecked Sendable {
    /// The maximum number of pieces that wait to be hashed.
    private static let waitingMax = 128
    private let queue = DispatchQueue(label: "snapshot-digest")
    private let freeSlots = DispatchSemaphore(value: waitingMax)
    /// Used by the queue only.
    private var hash = SHA256()

    /// Queues `bytes[part]` for hashing. Blocks while `waitingMax` pieces wait.
    func add(_ bytes: [UInt8], _ part: Range<Int>) {
        freeSlots.wait()
        queue.async { [self] in
            hash.update(data: bytes[part])
            freeSlots.signal()
        }
    }

    func finish() -> [UInt8] { queue.sync { Array(hash.finalize()) } }
}

// MARK: Sending from the spool

extension SnapshotStream {
    /// Sends spooled pieces for as long as the client takes them. Runs on the call's event loop.
    private func drainSpool() {
        while !call.isClosed {
            guard call.isWritable else { return drainSpoolWhenWritable() }
            do {
                let (spool, start, end, isComplete) = state.withLock {
                    ($0.spool, $0.spoolBytesRead, $0.spoolBytesWritten, $0.digest != nil)
                }
                if let spool, start < end {
                    let piece = try spool.read(at: start, min(Self.pieceBytes, end - start))
                    state.withLock { $0.spoolBytesRead += piece.count }
                    piece.withUnsafeBytes { _ = send($0) }
                    continue
                }
                // The client has read all that is spooled. If the thread is still writing, polls again shortly.
                guard isComplete else { return pollSpoolLater() }
                return finish()
            } catch {
                return call.finish(EtcdStatus.corruptSnapshot)
            }
        }
    }

    private func pollSpoolLater() { call.eventLoop.scheduleTask(in: .milliseconds(2)) { [self] in drainSpool() } }

    /// Resumes when the client reads more. Aborts the call if the client reads nothing for `snapshotStallTimeout`.
    private func drainSpoolWhenWritable() {
        startStallTimer()
        call.onWritable { [self] in
            state.withLock { $0.stallTimer }?.cancel()
            drainSpool()
        }
    }

    /// Starts the timer that aborts the call. The timer restarts itself if the client has read anything meanwhile.
    private func startStallTimer() {
        let pendingBefore = call.pendingBytes
        let stallTimer = call.eventLoop.scheduleTask(in: service.configuration.snapshotStallTimeout) { [self] in
            if call.pendingBytes < pendingBefore { startStallTimer() } else { call.abort() }
        }
        state.withLock { $0.stallTimer = stallTimer }
    }
}
