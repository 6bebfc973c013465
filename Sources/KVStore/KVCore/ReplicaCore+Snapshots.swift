// Transfers snapshots between replicas in chunks. The receiver answers each chunk with the one it expects next. The
// sender reads from an immutable state. The receiver informs Raft once it has all chunks, and switches to the new state
// once that is on disk. Until then it is kept in `stagedState`. A witness is a member that votes but stores no data.
import Raft

/// The incoming transfer. `next` is the sequence number of the expected chunk.
struct SnapshotReceiver: Sendable {
    let peer: PeerID
    let transfer: UInt64
    let term: Term
    var next: UInt64 = 0
    var sink: SnapshotSink
    var answeredAt: Int64 = 0
    var lastHeardAt: Int64 = 0
    /// The time since which the sender is heard as the leader, but says nothing about this transfer.
    var neglectedSince: Int64 = 0

    mutating func hear(at now: Int64) { (lastHeardAt, neglectedSince) = (now, now) }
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
    /// Both sides keep a transfer for so long without contact, so that it can resume after a cut.
    static var snapshotGiveUpMilliseconds: Int64 { 300_000 }
    /// A sender asks twice a second, so one that leads and is silent for so long has ended the transfer.
    private static var snapshotNeglectMilliseconds: Int64 { 10_000 }
    /// Senders of earlier releases repeat a chunk by a timer, and again for each answer to a copy. They give up after
    /// 5 s without an answer.
    private static var duplicateAnswerMilliseconds: Int64 { 3000 }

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
        let source = SnapshotSource(
            peer == raft.configuration.witness ? state.withoutKeys : state, pieceBytes: limits.snapshotChunkBytes)
        var sender = SnapshotSender(
            source, metadata, Message(from: id, to: peer, term: raft.term, .installSnapshot(metadata)),
            transfer: lastTransferID, isRepair: isRepair, now: now)
        send(sender.takeChunks(now: now), to: peer)
        snapshotSenders.append(sender)
        // Keep the log after the snapshot from being compacted, because the follower needs those entries next.
        if !isRepair { hold(for: peer, after: metadata.index) }
    }

    private mutating func send(_ chunks: [SnapshotChunk], to peer: PeerID) {
        for chunk in chunks { output.messages.append(Envelope(to: peer, .snapshotChunk(chunk))) }
    }

    /// Handles the receiver's answer: `next` is the chunk that it wants, or nil if it does not know the transfer.
    mutating func handleSnapshotAnswer(_ transfer: UInt64, _ next: UInt64?, by peer: PeerID) {
        guard let i = snapshotSenders.firstIndex(where: { $0.peer == peer }) else { return }
        if transfer == snapshotSenders[i].echo { return send(snapshotSenders[i].resume(now: now), to: peer) }
        guard transfer == snapshotSenders[i].transfer else { return }
        guard let next else { return finishSending(i, succeeded: false) }
        send(snapshotSenders[i].advance(to: next, now: now), to: peer)
        if snapshotSenders[i].isDone { finishSending(i, succeeded: true) }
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
        for i in snapshotSenders.indices { send(snapshotSenders[i].askIfQuiet(now: now), to: snapshotSenders[i].peer) }
        if raft.leader == nil { snapshotReceiver?.neglectedSince = now }
        if let receiver = snapshotReceiver, hasEnded(receiver) { snapshotReceiver = nil }
    }

    private func hasEnded(_ receiver: SnapshotReceiver) -> Bool {
        raft.term != receiver.term || (raft.leader ?? receiver.peer) != receiver.peer
            || now - receiver.neglectedSince >= Self.snapshotNeglectMilliseconds
            || now - receiver.lastHeardAt >= Self.snapshotGiveUpMilliseconds
    }
}

extension ReplicaCore {
    mutating func receive(_ chunk: SnapshotChunk, from peer: PeerID) {
        if let done = receivedTransfer, done.transfer == chunk.transfer {
            return output.messages.append(Envelope(to: peer, .snapshotAnswer(transfer: done.transfer, next: done.next)))
        }
        // Ignore the chunk while this replica's own state is being loaded or installed. The sender keeps asking.
        guard installSaveID == nil, stagedState == nil, !isLoadingState else { return }
        guard raft.leader == nil || raft.leader == peer else { return decline(chunk, peer) }
        if chunk.sequence == 0, snapshotReceiver?.transfer != chunk.transfer {
            snapshotReceiver = SnapshotReceiver(
                peer: peer, transfer: chunk.transfer, term: raft.term,
                sink: SnapshotSink(bytesMax: limits.snapshotBytesMax))
        }
        guard snapshotReceiver?.transfer == chunk.transfer, snapshotReceiver?.peer == peer,
            var current = snapshotReceiver.take()
        else { return decline(chunk, peer) }
        current.hear(at: now)
        let isExpected: Bool = chunk.sequence == current.next
        if isExpected {
            do throws(DecodeError) { try current.sink.add(chunk.data, known: state.tree) } catch {
                return decline(chunk, peer)
            }
            current.next += 1
        }
        if isExpected || chunk.sequence > current.next || now - current.answeredAt >= Self.duplicateAnswerMilliseconds {
            current.answeredAt = now
            output.messages.append(Envelope(to: peer, .snapshotAnswer(transfer: current.transfer, next: current.next)))
        }
        guard isExpected, let message = chunk.message else { return snapshotReceiver = current }
        receivedTransfer = (current.transfer, current.next)
        finishReceiving(current, message, isRepair: chunk.isRepair)
    }

    /// Tells the sender to abort its transfer. A transfer from another sender is not affected.
    private mutating func decline(_ chunk: SnapshotChunk, _ peer: PeerID) {
        output.messages.append(Envelope(to: peer, .snapshotAnswer(transfer: chunk.transfer, next: nil)))
    }

    /// Passes a completely received snapshot to Raft, which may still find that it is not needed. It is dropped if it
    /// comes from a non-member (`isStranger`) other than the leader, or does not end at the announced entry.
    private mutating func finishReceiving(_ receiver: SnapshotReceiver, _ message: Message, isRepair: Bool) {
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
