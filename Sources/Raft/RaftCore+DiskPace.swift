// Judges this peer's disk beside the others' (decision 0039). A slow disk alone is no reason to give way, because all
// may be as slow. A peer gives way when the others have saved the same entries much sooner.

extension RaftCore {
    /// How many times longer than the others this peer must take. Among equal disks one takes up to twice as long,
    /// because its save may have to wait for the previous sync.
    private static var slownessFactor: UInt64 { 4 }
    /// A single sync that takes this many times `saveStallTicks` counts as hung, whatever the others do.
    private static var hangFactor: UInt64 { 20 }

    /// Whether a save has been in progress for `saveStallTicks` or longer.
    var isSaveStalled: Bool { saveAge >= UInt64(settings.saveStallTicks) }

    /// The age of the oldest running save in ticks; 0 if there is none.
    var saveAge: UInt64 { pendingSaves.first.map { ticks - $0.startTick } ?? 0 }

    /// Like `saveAge`, without the wait for earlier saves.
    private var syncAge: UInt64 { min(saveAge, ticks - lastSavedTick) }

    private var hangTicks: UInt64 { Self.hangFactor * UInt64(settings.saveStallTicks) }

    /// Call this before the oldest running save is removed as done. Saves that end together shared one sync.
    mutating func measureSync() {
        guard lastSavedTick != ticks else { return }
        earlierSyncTicks = (lastSyncTicks, earlierSyncTicks.0)
        (lastSyncTicks, lastSavedTick) = (min(syncAge, hangTicks), ticks)
    }

    /// The shortest of the last three syncs, so that one stall does not count; or the age of a sync that hangs.
    package var sustainedSyncTicks: UInt64 {
        syncAge >= hangTicks ? syncAge : min(lastSyncTicks, earlierSyncTicks.0, earlierSyncTicks.1)
    }

    /// Notes the running saves whose entries enough others have saved to go on without this peer.
    mutating func noteSavesOfOthers() {
        guard !pendingSaves.isEmpty else { return }
        var savedByOthers: LogIndex = commitIndex
        // The witness would stand in for this leader.
        if case .leader(let state) = role, configuration.witness != nil {
            for peer in state.progress where configuration.dataVoters.contains(peer.id) {
                savedByOthers = max(savedByOthers, peer.matchForQuorum)
            }
        }
        for position in pendingSaves.indices where pendingSaves[position].ticksOfOthers == nil {
            guard let through = pendingSaves[position].through else { continue }
            guard through <= savedByOthers else { return }
            assert(pendingSaves[position].startTick <= ticks)
            pendingSaves[position].ticksOfOthers = ticks - pendingSaves[position].startTick
        }
    }

    /// Whether this peer's disk is stalled while others are better off, or hangs.
    var isOutpaced: Bool {
        guard isSaveStalled else { return false }
        if syncAge >= hangTicks { return true }
        guard let save = pendingSaves.first(where: { $0.through != nil }), let others = save.ticksOfOthers else {
            return false
        }
        return ticks - save.startTick >= Self.slownessFactor * others
    }

    /// Whether this follower's disk keeps it from applying what is committed, so that its clients are better off with
    /// another peer. It learns of a commit only with the next entries, so a sync that is unusually long counts too.
    package var isTrailing: Bool {
        guard saveAge >= 2 * UInt64(settings.saveStallTicks), !isLeader, commitIndex > log.durable else { return false }
        if isOutpaced { return true }
        guard let save = pendingSaves.first(where: { $0.through != nil }), let others = save.ticksOfOthers else {
            return false
        }
        let ticksBehind: UInt64 = ticks - save.startTick - others
        return ticksBehind >= UInt64(settings.saveStallTicks) && syncAge >= Self.slownessFactor * lastSyncTicks
    }

    /// The extra ticks that a candidate waits for votes. A voter may need two syncs like this peer's last one.
    var ticksForVotersDisks: Int {
        if case .candidate = role { return Int(2 * lastSyncTicks) }
        return 0
    }
}
