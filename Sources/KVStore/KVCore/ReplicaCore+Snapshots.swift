// Transfers snapshots between replicas in chunks. The receiver requests each chunk, and requests a lost one again. The
// sender reads from an immutable state. The receiver informs Raft once it has all chunks, and switches to the new state
// once that is on disk. Until then it is kept in `stagedState`. A witness is a member that votes but stores no data.
import Raft

/// An outgoing transfer. `chunk` is the last one sent, and is resent until the receiver asks for the next.
struct SnapshotSender: Sendable {
    let peer: PeerID
    let transfer: UInt64
    var source: SnapshotSource
    let metadata: SnapshotMetadata
    let isRepair: Bool
    var chunk: SnapshotChunk
    var sentAt: Int64
    var lastHeardAt: Int64
}

/// The incoming transfer. `next` is the sequence number of the expected chunk.
struct SnapshotReceiver: Sendable {
    let peer: PeerID
    let transfer: UInt64
    var next: UInt64 = 0
    var sink: SnapshotSink
    var lastHeardAt: Int64
}

extension StateMachine {
    /// The state that is sent to a witness: the applied index and term and the member directory, but no keys.
    package var withoutKeys: StateMachine {
        var copy = StateMachine()
        copy.appliedIndex = appliedIndex
        copy.appliedTerm = appliedTerm
        copy.members = members
        copy.hashMembers()
        return copy
    }
}

extension ReplicaCore {
    static var snapshotResendMilliseconds: Int64 { 500 }
    static var snapshotGiveUpMilliseconds: Int64 { 5000 }

    /// Starts sending a snapshot. With `isRepair`, the receiver has the log but no state that it can trust.
    mutating func beginSnapshot(to peer: PeerID, isRepair: Bool = false) {
        snapshotSenders.removeAll { $0.peer == peer }
        // A replica that joined recently may not have applied enough to know the members at its applied index.
        guard !lacksState, let configuration = raft.configuration(at: state.appliedIndex), !configuration.voters.isEmpty
        else {
            // Nil tells Raft that the transfer failed.
            return raft.snapshotSent(to: peer, through: nil)
        }
        lastTransferID &+= 1
        let metadata = SnapshotMetadata(
            index: state.appliedIndex, term: state.appliedTerm, configuration: configuration)
        var sender = SnapshotSender(
            peer: peer, transfer: lastTransferID,
            source: SnapshotSource(
                peer == raft.configuration.witness ? state.withoutKeys : state, pieceBytes: limits.snapshotChunkBytes),
            metadata: metadata,
            isRepair: isRepair,
            chunk: SnapshotChunk(transfer: lastTransferID, sequence: 0, data: []), sentAt: now, lastHeardAt: now)
        loadChunk(&sender, 0)
        snapshotSenders.append(sender)
        // Keep the log after the snapshot from being compacted, because the follower needs those entries next.
        if !isRepair { hold(for: peer, after: metadata.index) }
        output.messages.append(Envelope(to: peer, .snapshotChunk(sender.chunk)))
    }

    private func loadChunk(_ sender: inout SnapshotSender, _ sequence: UInt64) {
        sender.chunk = SnapshotChunk(transfer: sender.transfer, sequence: sequence, data: sender.source.next())
        sender.chunk.isRepair = sender.isRepair
        guard sender.source.isDone else { return }
        sender.chunk.message = Message(from: id, to: sender.peer, term: raft.term, .installSnapshot(sender.metadata))
    }

    /// Handles the receiver's answer: `next` is the chunk that it wants, or nil if it gave up.
    mutating func handleSnapshotAnswer(_ transfer: UInt64, _ next: UInt64?, by peer: PeerID) {
        guard let i = snapshotSenders.firstIndex(where: { $0.transfer == transfer && $0.peer == peer }) else { return }
        guard let next else { return finishSending(i, succeeded: false) }
        snapshotSenders[i].lastHeardAt = now
        if next == snapshotSenders[i].chunk.sequence &+ 1 {
            // Only the last chunk has a message.
            if snapshotSenders[i].chunk.message != nil { return finishSending(i, succeeded: true) }
            loadChunk(&snapshotSenders[i], next)
        } else if next != snapshotSenders[i].chunk.sequence {
            return
        }
        snapshotSenders[i].sentAt = now
        output.messages.append(Envelope(to: peer, .snapshotChunk(snapshotSenders[i].chunk)))
    }

    private mutating func finishSending(_ i: Int, succeeded: Bool) {
        let sender = snapshotSenders.remove(at: i)
        // Raft did not ask for a repair, and no log was held for it.
        guard !sender.isRepair else { return }
        raft.snapshotSent(to: sender.peer, through: succeeded ? sender.metadata.index : nil)
        if succeeded { startHoldTimeout(for: sender.peer) } else { releaseLogHold(sender.peer) }
    }

    mutating func cancelSnapshotTransfers() {
        snapshotSenders = []
        logHolds = []
    }

    /// Stops sending snapshots to followers that no longer need one, for example because an earlier snapshot arrived.
    private mutating func cancelUnneededTransfers() {
        guard snapshotSenders.contains(where: { !$0.isRepair }) else { return }
        let waiting = raft.followers.filter { $0.state == .snapshot }.map(\.id)
        let unneeded = snapshotSenders.filter { !$0.isRepair && !waiting.contains($0.peer) }.map(\.peer)
        snapshotSenders.removeAll { unneeded.contains($0.peer) }
        for peer in unneeded { startHoldTimeout(for: peer) }
    }

    mutating func tickSnapshots() {
        cancelUnneededTransfers()
        for peer in snapshotSenders.filter({ now - $0.lastHeardAt >= Self.snapshotGiveUpMilliseconds }).map(\.peer) {
            if let i = snapshotSenders.firstIndex(where: { $0.peer == peer }) { finishSending(i, succeeded: false) }
        }
        for i in snapshotSenders.indices where now - snapshotSenders[i].sentAt >= Self.snapshotResendMilliseconds {
            snapshotSenders[i].sentAt = now
            output.messages.append(Envelope(to: snapshotSenders[i].peer, .snapshotChunk(snapshotSenders[i].chunk)))
        }
        if let snapshotReceiver, now - snapshotReceiver.lastHeardAt >= 2 * Self.snapshotGiveUpMilliseconds {
            self.snapshotReceiver = nil
        }
    }
}

extension ReplicaCore {
    mutating func receive(_ chunk: SnapshotChunk, from peer: PeerID) {
        // Ignore the chunk while this replica's own state is being loaded or installed. The sender repeats it.
        guard installSaveID == nil, stagedState == nil, !isLoadingState else { return }
        guard raft.leader == nil || raft.leader == peer else { return decline(chunk, peer) }
        if chunk.sequence == 0, snapshotReceiver?.transfer != chunk.transfer {
            snapshotReceiver = SnapshotReceiver(
                peer: peer, transfer: chunk.transfer, sink: SnapshotSink(bytesMax: limits.snapshotBytesMax),
                lastHeardAt: now)
        }
        guard var current = snapshotReceiver, current.transfer == chunk.transfer, current.peer == peer else {
            return decline(chunk, peer)
        }
        guard chunk.sequence == current.next else { return requestNextChunk(current) }
        do throws(DecodeError) { try current.sink.add(chunk.data, known: state.tree) } catch {
            return abortReceiving(chunk, peer)
        }
        current.next += 1
        current.lastHeardAt = now
        snapshotReceiver = current
        requestNextChunk(current)
        if let message = chunk.message { finishReceiving(current, message, isRepair: chunk.isRepair) }
    }

    /// Requests the next chunk from the sender.
    private mutating func requestNextChunk(_ receiver: SnapshotReceiver) {
        output.messages.append(
            Envelope(to: receiver.peer, .snapshotAnswer(transfer: receiver.transfer, next: receiver.next)))
    }

    private mutating func abortReceiving(_ chunk: SnapshotChunk, _ peer: PeerID) {
        snapshotReceiver = nil
        decline(chunk, peer)
    }

    /// Tells the sender to abort its transfer. A transfer from another sender is not affected.
    private mutating func decline(_ chunk: SnapshotChunk, _ peer: PeerID) {
        output.messages.append(Envelope(to: peer, .snapshotAnswer(transfer: chunk.transfer, next: nil)))
    }

    /// Passes a completely received snapshot to Raft, which may still find that it is not needed. It is dropped if it
    /// comes from a non-member (`isStranger`) other than the leader, or does not end at the announced entry.
    private mutating func finishReceiving(_ receiver: SnapshotReceiver, _ message: Message, isRepair: Bool) {
        self.snapshotReceiver = nil
        guard case .installSnapshot(let metadata) = message.body, message.from == receiver.peer,
            !raft.isStranger(receiver.peer) || raft.leader == receiver.peer, let state = receiver.sink.finish(),
            state.counters.applied == metadata.id
        else { return }
        // Sets `fault` if the state's format is too new for this binary.
        checkVersion(of: state)
        guard versionAgreement.fault == nil else { return }
        if isRepair {
            // `isQuarantined` means that this replica's own state is still known to be wrong.
            if isQuarantined, raft.replaceState(with: metadata) { stagedState = state }
            return
        }
        let before = raft.commitIndex
        stagedState = state
        raft.step(message)
        // Drop the received state if Raft did not start to install it.
        if before >= metadata.index || raft.compactIndex != metadata.index { stagedState = nil }
    }
}
