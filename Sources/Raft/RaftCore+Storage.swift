// Raft's asynchronous storage interface. Data that must be durable goes out as a `Save`, and `saved` reports its
// completion. Only then are the votes and acknowledgements that depend on it released. A leader's own save counts
// toward the commit quorum like a follower's acknowledgement.

extension RaftCore {
    /// Reports that the save with this ID, and all earlier saves, are durable.
    package mutating func saved(_ id: SaveID) {
        guard fault == nil else { return }
        while let save = pendingSaves.first, save.id <= id {
            measureSync()
            pendingSaves.removeFirst()
            if let through = save.through { log.markDurable(through: through) }
            if let metadata = save.snapshot { finishInstall(metadata) }
            release(save.messages)
        }
        advanceCommitIndex()
    }

    /// Reports that the state machine has applied all entries up to `index`.
    package mutating func applied(to index: LogIndex) {
        precondition(index <= handedToApply, "applied \(index), handed out \(handedToApply)")
        appliedIndex = max(appliedIndex, index)
    }

    /// Reports that the state machine's state at the applied `index` is durable. The log may then be compacted up to
    /// that index, and a follower that is too far behind gets a snapshot that is at least as new.
    package mutating func snapshotSaved(at index: LogIndex) {
        guard index > snapshot.index, index <= appliedIndex, let term = log.term(at: index),
            let configuration = configuration(at: index)
        else { return }
        snapshot = SnapshotMetadata(index: index, term: term, configuration: configuration)
    }

    /// Drops the log up to `index`, or as far as a durable snapshot allows. Returns the new `compactIndex`.
    @discardableResult
    package mutating func compact(to index: LogIndex) -> LogIndex {
        guard installingSnapshot == nil else { return log.base.index }
        let bound = min(index, snapshot.index, log.durable)
        log.compact(to: bound)
        while configurations.count > 1, configurations[1].index <= log.base.index { configurations.removeFirst() }
        return log.base.index
    }

    /// Reports that the state machine's state is wrong. The core stops handing out entries and gives up leadership. Its
    /// log is still good, so this peer leads again if no other peer does.
    package mutating func suspendApplying() {
        isApplyingSuspended = true
        isLoadingState = false
        guard isLeader else { return }
        transferLeadershipAtOnce()
        becomeFollower(term: term, leader: nil)
    }

    /// Reports that a replacement for a wrong state has arrived, up to `metadata.index`. The next save installs it, and
    /// later entries stay in the log. Returns false and changes nothing if the state does not fit the log.
    package mutating func replaceState(with metadata: SnapshotMetadata) -> Bool {
        guard isApplyingSuspended, installingSnapshot == nil, metadata.index >= appliedIndex,
            metadata.index >= log.base.index,
            log.contains(metadata.id)
        else { return false }
        // The sender had applied these entries, so they are committed, even if this peer has not heard so yet.
        raiseCommit(to: metadata.index)
        log.rebase(to: metadata.id, lineage: leaderLineage)
        configurations =
            [(metadata.index, metadata.configuration)] + configurations.filter { $0.index > metadata.index }
        installingSnapshot = metadata
        return true
    }

    /// Resumes applying after a snapshot was saved, unless a newer one has arrived meanwhile.
    private mutating func finishInstall(_ metadata: SnapshotMetadata) {
        guard let current = installingSnapshot, current == metadata else { return }
        installingSnapshot = nil
        beginApplying(after: metadata)
    }

    /// Sends messages that waited for a save. A message to this peer itself is its own vote as a candidate.
    private mutating func release(_ messages: [Message]) {
        for message in messages {
            if message.to == id { stepUnchecked(message) } else { outbox.append(message) }
        }
    }
}

extension RaftCore {
    /// Returns the next save, or nil if there is nothing to save. The held messages are sent when that save is done. If
    /// there is no new save, they are sent when the last running save is done.
    mutating func takeSave() -> Save? {
        // True if no snapshot needs a new save: there is none, or a running save already carries it.
        let isInstalled = installingSnapshot.map { new in pendingSaves.contains { $0.snapshot == new } } ?? true
        guard isHardStateDirty || log.hasUnsaved || !isInstalled else {
            releaseHeldMessages()
            return nil
        }
        isHardStateDirty = false
        lastSave = SaveID(rawValue: lastSave.rawValue + 1)
        let metadata = isInstalled ? nil : installingSnapshot
        let entries = log.takeUnsaved()
        pendingSaves.append(
            PendingSave(
                id: lastSave, through: entries.last?.index, snapshot: metadata, messages: heldMessages, startTick: ticks
            ))
        heldMessages = []
        let state = HardState(term: term, vote: vote, commit: commitIndex)
        return Save(id: lastSave, hardState: state, entries: entries, snapshot: metadata)
    }

    private mutating func releaseHeldMessages() {
        guard !heldMessages.isEmpty else { return }
        let messages = heldMessages
        heldMessages = []
        guard !pendingSaves.isEmpty else { return release(messages) }
        for message in messages { pendingSaves[pendingSaves.count - 1].hold(message) }
    }

    /// Returns the next committed entries to apply, and marks them as handed out.
    mutating func takeCommitted() -> [Entry] {
        guard handedToApply < commitIndex, case .none = installingSnapshot, !isApplyingSuspended else { return [] }
        // Requests that are under way on a peer whose disk hangs get their answers: a quorum has saved the entries.
        let bound = settings.appliesBeforeSave || isOutpaced ? commitIndex : min(commitIndex, log.durable)
        guard handedToApply < bound else { return [] }
        let entries = log.slice(from: handedToApply.next, through: bound, bytesMax: settings.applyBytesMax)
        handedToApply = entries.last?.index ?? handedToApply
        return entries
    }
}
