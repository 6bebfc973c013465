// The event loop that runs `ReplicaCore` and does its I/O. It takes inputs from the mailbox, the peers, the disk and
// the clock, and carries out the core's output. Only this loop touches the core and the callbacks of waiting callers.
// It makes no consensus decisions.
import KVCore
import KVDisk
import Logging
import NIOCore
import Raft
import Synchronization
import System

/// Unchecked: after `init` everything runs on the event loop.
final class ReplicaLoop: @unchecked Sendable {
    let configuration: ReplicaConfiguration
    let eventLoop: any EventLoop
    let mailbox: Mailbox
    /// Inputs from the mailbox that wait for the next rounds.
    var pendingInputs: ArraySlice<ReplicaInput> = []
    /// The latest state, for readers on other threads.
    let published: Mutex<PublishedSnapshot>
    /// The users and roles of the published state. Writers read them here, so that they never wait for `published`.
    let auth = Mutex<AuthRecord?>(nil)
    let status: Mutex<ReplicaStatus>
    let metrics = ReplicaMetrics()
    var core: ReplicaCore
    let pastViews = Mutex(PastViewCache())
    let historyCache = Mutex(HistoryCache())
    /// The number of times that a snapshot from the leader has replaced the state. Caches use it to detect stale data.
    let generation = Atomic<UInt64>(0)
    private var lastPastViewEviction: Int64 = 0
    private var lastRoundTripCheck: Int64 = 0
    /// The value of `core.statesInstalled` when the history caches were last cleared.
    private var statesInstalled = 0
    /// Watches that get history from disk.
    let replays = Mutex<Set<WatchID>>([])
    /// The state database, for readers of history on other threads; nil once the replica has stopped.
    let stateStore: Mutex<StateStore?>
    private var directory: DataDirectory?
    /// The opened storage, held from `init` until `start`. `state` is nil if the state is read after the start.
    private var openedStorage: (folder: ReplicaFolder, state: LoadedState?)?
    /// The reading of the state in the background, while it runs.
    var stateLoad: StateLoad?
    /// The outcome of that reading, which outlasts it; nil if the state was read in `init`.
    var stateLoadResult: EventLoopFuture<Void>?
    /// Watches that wait for the state.
    var watchesAwaitingState: [ReplicaInput] = []
    private(set) var logWriter: LogWriter?
    var stateWriter: StateWriter?
    /// The thread that executes long commands. It is created for the first one.
    var executor: WorkerThread?
    private(set) var transport: PeerTransport?
    var reportedAddresses: ReportedAddresses = ReportedAddresses()
    private var ticker: Ticker?
    /// The callbacks of waiting proposals. A ticket identifies a request to the core, which returns it with the result.
    private(set) var outcomes: [Ticket: OutcomeHandler] = [:]
    private var reads: [Ticket: @Sendable (ReplicaFailure?) -> Void] = [:]
    private var watches: [WatchID: @Sendable (WatchDelivery) -> Void] = [:]
    private var observers: [@Sendable (ActingRole) -> Void] = []
    private var actingRole = ActingRole.following(leader: nil)
    private var lastTicket: UInt64 = 0
    var counters = ReplicaCounters()
    /// The leader at the last change.
    private var lastLeader: PeerID?
    var interruptionObservers: [@Sendable () -> Void] = []
    private(set) var members: [ReplicaMember] = []
    /// Whether `members` has changed since the status was last published.
    var hasNewMembers = true
    private var isProcessingOutputs = false
    /// Whether inputs were handled whose outputs `processOutputsSoon` has put off.
    var hasDeferredOutputs: Bool = false
    /// The next round is scheduled, and continues with the waiting work.
    var isNextRoundScheduled = false
    /// Whether the data directory still has the marker of a member that started empty and has not caught up.
    private var mayHaveLostItsDisk: Bool
    let wasBlank: Bool
    /// Whether this member has an empty disk and is still asking the others whether it has taken part before.
    private(set) var awaitsFoundingCheck: Bool
    /// The data directory's founding mark; nil if it was created without one.
    var foundingMark: FoundingMark?
    /// The handler for peers that lost their disks and ask to rejoin. It is set before the start.
    let readmission = Mutex<Readmission?>(nil)
    struct Readmission { let ask: @Sendable (PeerID) async -> PeerReentryAnswer }
    private(set) var isEnded = false
    var diskSpaceMonitor: DiskSpaceMonitor
    var lastDiskSpaceCheck: (time: Int64, changedBytes: Int) = (.min / 2, 0)
    var isCheckingDiskSpace = false
    var fileWatch: FileWatch = FileWatch()
    let diskSpaceReading: Mutex<DiskSpaceReading?> = Mutex(nil)
    /// A round of the loop that takes longer than this is counted in `slowRoundsTotal`.
    private static let slowMilliseconds: Int64 = 100
    /// How long a shutdown waits for each of the disk's threads.
    static let shutdownSeconds = 2

    init(_ configuration: ReplicaConfiguration, _ eventLoop: any EventLoop, _ mailbox: Mailbox) throws {
        self.configuration = configuration
        self.eventLoop = eventLoop
        self.mailbox = mailbox
        diskSpaceMonitor = DiskSpaceMonitor(configuration.diskFreeBytesMin)
        let voters =
            configuration.joins
            ? Configuration.empty
            : Configuration(voters: configuration.initialPeers.map(\.id), witness: configuration.witness)
        let folder = try ReplicaFolder(
            path: configuration.dataDirectory, initial: voters, cluster: configuration.clusterID,
            mayHaveLostDisk: configuration.raft.isWitness || configuration.joins)
        var start = try folder.start()
        start.restored.lineage = LineageFile(configuration).read()
        (mayHaveLostItsDisk, wasBlank) = (start.restored.mayHaveLostItsDisk, start.restored.isBlank)
        (directory, openedStorage) = (folder.directory, (folder, start.state))
        stateStore = Mutex(start.state?.store)
        let settings = try PromiseMark.settings(configuration.raft, in: configuration.dataDirectory)
        core = ReplicaCore(
            id: configuration.id, settings: settings, limits: configuration.limits, restored: start.restored,
            state: start.machine, initialMembers: configuration.initialPeers.map(\.member),
            seed: UInt64.random(in: .min ... .max), now: Clock.milliseconds(),
            isStateDamaged: start.state?.damage != nil, isLoadingState: start.state == nil)
        awaitsFoundingCheck = FoundingDecision.mustAsk(
            start.restored, isWitness: configuration.raft.isWitness, members: configuration.initialPeers.count,
            joins: configuration.joins)
        let path = configuration.dataDirectory
        foundingMark = try awaitsFoundingCheck && !configuration.joins ? .readOrCreate(path) : FoundingMark(path)
        status = Mutex(ReplicaStatus(configuration))
        published = Mutex(PublishedSnapshot(core.snapshot))
        if folder.log.unreadableBytes > 0 {
            configuration.logger.error(
                "a part of the log cannot be read from the disk", metadata: ["bytes": "\(folder.log.unreadableBytes)"])
        }
        if let mark = start.restored.lostThroughIndex {
            configuration.logger.error(
                "the log is damaged: this peer does not vote until it has caught up", metadata: ["mark": "\(mark)"])
        }
    }

    /// Starts the disk threads, the peer transport and the timer. Returns the bound peer port.
    func start() -> EventLoopFuture<Int> {
        eventLoop.flatSubmit { [self] in
            do { return try startOnLoop() } catch { return eventLoop.makeFailedFuture(error) }
        }
    }

    private func startOnLoop() throws -> EventLoopFuture<Int> {
        guard let openedStorage else { throw ProposeError.stopped }
        self.openedStorage = nil
        logWriter = LogWriter(
            log: openedStorage.folder.log, state: nil, syncs: metrics.logSyncs,
            compactsEarly: core.limits.compactsEarly,
            saved: { [self] id, count, seconds in eventLoop.execute { [self] in saved(id, count, seconds) } },
            failed: { [self] error in eventLoop.execute { [self] in fatal("\(error)") } })
        logWriter?.watch(try StoreFiles(configuration, openedStorage.folder)) { [self] report in
            eventLoop.execute { [self] in take(report) }
        }
        if let state = openedStorage.state { use(state) } else { readState(openedStorage.folder) }
        let transport = try PeerTransport(configuration, eventLoop, metrics, transportEvents)
        self.transport = transport
        let needsNetwork =
            configuration.joins || configuration.initialPeers.count > 1 || configuration.listenPort != 0
            || core.members.count > 1
        let bound = needsNetwork ? transport.listen() : eventLoop.makeSucceededFuture(0)
        return bound.map { [self] port in
            if awaitsFoundingCheck {
                // A joining member has no founding mark, and sends 0 as its directory ID.
                Task { [self] in await runFoundingCheck(foundingMark?.directory ?? 0) }
            } else {
                startParticipating()
            }
            return port
        }
    }

    /// Starts to take part in Raft: at startup, or once the founding check has passed.
    func startParticipating() {
        if exchange(&awaitsFoundingCheck, with: false) { logWriter?.noteFounding() }
        fileWatch.checkedAt = Clock.milliseconds()
        processOutputs()
        startTicking()
    }

    func campaign() {
        guard !awaitsFoundingCheck else { return }
        core.campaign()
        processOutputs()
    }

    /// Queues an input from any thread, or fails it if the mailbox is full or closed.
    func post(_ input: ReplicaInput) {
        switch mailbox.post(input) {
        case .queued: return
        case .first: wake()
        case .overloaded: input.refuse(.overloaded)
        case .stopped: input.refuse(.stopped)
        }
    }

    /// Starts measuring the round-trip times to the peers. The results appear in `metrics` shortly afterwards.
    func measurePeers() { transport?.sampleRoundTripTime() }

    func wake() { eventLoop.execute { [self] in drain() } }

    /// Whether the replica has stopped, for callers on other threads: its mailbox is closed.
    var isMailboxClosed: Bool { mailbox.isClosed }

    /// Starts the timer. It fires for every tick only while a timeout depends on that; the core replays skipped ticks.
    /// Messages do not postpone it, because the event loop would still wake up for the cancelled task.
    private func startTicking() {
        guard !isEnded else { return }
        // `rest` returns the milliseconds that the loop may sleep.
        let ticker = Ticker(
            eventLoop, wait: { [self] in .milliseconds(core.rest()) }, tick: { [self] in processOutputs() })
        self.ticker = ticker
        ticker.restart()
    }

    private func saved(_ id: SaveID, _ count: Int, _ seconds: Double) {
        counters.savesTotal += UInt64(count)
        counters.saveSecondsSum += seconds
        guard !isEnded else { return }
        core.saved(id)
        processOutputs()
    }
}

// MARK: Inputs

extension ReplicaLoop {
    func handle(_ input: ReplicaInput) {
        guard !isEnded else { return input.refuse(.stopped) }
        switch input {
        case .propose(let command, let fence, let done):
            counters.proposalsTotal += 1
            core.propose(ticket(for: done), command, fence: fence)
        case .keepAlive(let lease, let done): core.keepAlive(ticket(for: done), lease)
        case .read(let done):
            lastTicket += 1
            reads[Ticket(rawValue: lastTicket)] = done
            core.read(Ticket(rawValue: lastTicket))
        case .ping(let done): done(nil)
        case .watch where core.isLoadingState: watchesAwaitingState.append(input)
        case .watch(let id, let range, let after, let deliver, let fromDisk):
            // Memory may have dropped the revision since the watcher checked.
            if let after, let fromDisk, isOnlyOnDisk(after) { return fromDisk() }
            watches[id] = deliver
            core.watch(id, range, after: after)
        case .cancel(let id):
            replays.withLock { _ = $0.remove(id) }
            watchesAwaitingState.removeAll { $0.isWatch(id) }
            core.cancel(id)
            watches.removeValue(forKey: id)
        case .observe(let observe):
            observers.append(observe)
            observe(actingRole)
        case .run(let body): body(self)
        }
    }

    /// Registers a watch that has caught up on another thread and continues here. Returns false if it is still too far
    /// behind.
    func register(
        _ id: WatchID, _ range: KeyRange, after: Revision, _ deliver: @escaping @Sendable (WatchDelivery) -> Void
    ) -> Bool {
        guard core.state.window.floor <= after else { return false }
        handle(.watch(id, range, after: after, deliver, fromDisk: nil))
        return true
    }

    private func isOnlyOnDisk(_ after: Revision) -> Bool {
        Self.isOnlyOnDisk(after, floor: core.state.window.floor, compacted: core.state.compactRevision)
    }

    /// Whether the changes after this revision are no longer in memory, but still on disk.
    /// Memory holds the changes after `floor`, and the disk those from `compacted` on.
    static func isOnlyOnDisk(_ after: Revision, floor: Revision, compacted: Revision) -> Bool {
        after < floor && after.rawValue >= compacted.rawValue - 1 && after >= .zero
    }

    private func ticket(for done: @escaping OutcomeHandler) -> Ticket {
        lastTicket += 1
        let ticket = Ticket(rawValue: lastTicket)
        outcomes[ticket] = done
        return ticket
    }
}

// MARK: Outputs

extension ReplicaLoop {
    /// Carries out the core's outputs until none is left or the round's time is up. Does nothing before the start,
    /// because messages and saves would be lost without the transport and the log writer.
    func processOutputs() {
        hasDeferredOutputs = false
        guard !isEnded, !isProcessingOutputs, !isNextRoundScheduled, transport != nil, !awaitsFoundingCheck else {
            return
        }
        isProcessingOutputs = true
        var isRoundUsedUp = false
        let now = Clock.milliseconds()
        core.advance(to: now)
        publishService(&core)
        while !isRoundUsedUp, let output = takeOutput() {
            perform(output)
            isRoundUsedUp = mustYield(since: now)
        }
        evictStalePastViews(now)
        checkDiskSpace(now)
        watchFiles(now)
        if now - lastRoundTripCheck >= 1000, let milliseconds = transport?.roundTripMilliseconds {
            (lastRoundTripCheck, core.roundTripMilliseconds) = (now, milliseconds)
        }
        // `readCore` reads the core without copying it.
        if let fault = readCore({ $0.fault }) { exit(onFault: fault) }
        if mayHaveLostItsDisk { removeNewbornMarker() }
        transport?.flush()
        stateWriter?.writeIfDue(&core, isDiskTight: diskSpaceMonitor.isTight)
        if Clock.milliseconds() - now > Self.slowMilliseconds { counters.slowRoundsTotal += 1 }
        publishStatus(&core)
        isProcessingOutputs = false
        // A timeout may now be due before the tick that is scheduled.
        if readCore({ $0.mustWakeEarlier }) { ticker?.restart() }
        if isRoundUsedUp { scheduleNextRound() }
    }

    /// Removes the marker file of a member that started empty, once it has caught up and saved those entries.
    private func removeNewbornMarker() {
        guard !core.raft.mayHaveLostItsDisk, !core.raft.hasUnsaved, let directory else { return }
        mayHaveLostItsDisk = false
        do throws(DiskError) { try directory.removeNewbornMarker() } catch {
            configuration.logger.warning(
                "this member will have to catch up again after a restart", metadata: ["error": "\(error)"])
        }
    }

    private func perform(_ output: ReplicaOutput) {
        counters.messagesSentTotal += UInt64(output.messages.count)
        for envelope in output.messages { transport?.send(envelope) }
        #if PLANTED_MISTAKES
            forgeResponses(to: output.messages)
        #endif
        keepHistories(output)
        if let save = output.save {
            transport?.flush()
            if save.state != nil { counters.snapshotsReceivedTotal += 1 }
            logWriter?.submit(save)
        }
        // Applying the remaining entries takes long, so the messages go out first.
        if readCore({ $0.hasMoreToApply }) { transport?.flush() }
        if let execution = output.execution { execute(execution) }
        if let index = output.compactLog { logWriter?.compact(to: index) }
        if output.hasNewState {
            let snapshot = readCore { $0.snapshot }
            if let record = snapshot.view.auth { auth.withLock { $0 = record } }
            published.withLock { $0.publish(snapshot) }
        }
        if core.statesInstalled != statesInstalled { invalidateHistoryCaches() }
        if output.hasNewMembers { refreshMembers() } else if !reportedAddresses.isEmpty { updateLinks() }
        // Delivering to many watchers takes long: messages to members go out first.
        if !output.notices.isEmpty { transport?.flush() }
        for notice in output.notices { deliver(notice) }
        for (ticket, result) in output.outcomes {
            if case .failure = result { counters.proposalsFailedTotal += 1 }
            outcomes.removeValue(forKey: ticket)?(result)
        }
        for (ticket, failure) in output.reads {
            if failure != nil { counters.readsFailedTotal += 1 }
            reads.removeValue(forKey: ticket)?(failure)
        }
        if let newRole = output.leadership { announce(newRole) }
        for alarm in output.alarms {
            configuration.logger.critical("states differ", metadata: ["alarm": "\(alarm)"])
        }
    }

    /// Drops the cached views of a state that was replaced. Views that are still being built from it will not be
    /// cached.
    func invalidateHistoryCaches() {
        statesInstalled = core.statesInstalled
        generation.add(1, ordering: .acquiringAndReleasing)
        pastViews.withLock { $0.removeAll() }
        historyCache.withLock { $0.removeAll() }
    }

    /// Drops old views: each keeps a whole tree in memory.
    private func evictStalePastViews(_ now: Int64) {
        guard now - lastPastViewEviction >= 1000 else { return }
        lastPastViewEviction = now
        let compacted = core.state.compactRevision
        pastViews.withLock { if !$0.isEmpty { $0.evictStale(now: now, compacted: compacted) } }
    }

    private func deliver(_ notice: WatchNotice) {
        guard let deliver = watches[notice.watch] else { return }
        switch notice.delivery {
        case .compacted, .tooMany, .reset, .ended: watches.removeValue(forKey: notice.watch)
        case .events, .progress: break
        }
        deliver(notice.delivery)
    }

    private func announce(_ newRole: ActingRole) {
        actingRole = newRole
        if let leader = core.raft.leader, leader != lastLeader { counters.leaderChangesTotal += 1 }
        lastLeader = core.raft.leader
        let leader = lastLeader.map { id in core.members.first { $0.id == id }?.name ?? "\(id)" } ?? "none"
        let role = if case .leading = newRole { "leading" } else { "following" }
        configuration.logger.info(
            "leadership", metadata: ["role": "\(role)", "leader": "\(leader)", "term": "\(core.raft.term)"])
        for observe in observers { observe(actingRole) }
    }

    private func refreshMembers() {
        hasNewMembers = true
        updateLinks()
        for member in core.members { sendDirectory(to: member.id) }
        let raft = core.raft.configuration
        members = core.members.filter { raft.contains($0.id) }.map { member in
            ReplicaMember(
                id: member.id, name: member.name, host: member.host, port: member.port,
                role: raft.isVoter(member.id) ? .voter : .learner, isLeader: false, clientURLs: member.clientURLs,
                staysLearner: member.staysLearner, isWitness: raft.witness == member.id)
        }
    }

    /// Logs the reason and ends the process. Called when the disk or the protocol can no longer be trusted.
    func fatal(_ reason: String) {
        guard !isEnded else { return }
        configuration.logger.critical("the replica cannot go on", metadata: ["reason": "\(reason)"])
        configuration.fatal(reason)
    }
}

// MARK: Shutdown

extension ReplicaLoop {
    /// Stops at once. `isGraceful`: writes the applied state first. The returned closure ends the threads, and must run
    /// outside the loop.
    func end(isGraceful: Bool) -> @Sendable () -> Void {
        guard !isEnded else { return {} }
        core.failAll()
        while let output = core.takeOutput() { perform(output) }
        isEnded = true
        ticker?.stop()
        transport?.close()
        let log = logWriter
        let state = stateWriter
        endExecution()
        let changes = isGraceful ? state?.changes(of: &core) : nil
        let logger = configuration.logger
        for input in pendingInputs + watchesAwaitingState + mailbox.close() { input.refuse(.stopped) }
        (pendingInputs, watchesAwaitingState) = ([], [])
        let load = stateLoad
        load?.completion.fail(ProposeError.stopped)
        for watch in watches.keys.sorted() { watches[watch]?(.ended(.stopped)) }
        (outcomes, reads, watches, observers) = ([:], [:], [:], [])
        readmission.withLock { $0 = nil }
        stateStore.withLock { $0 = nil }
        (ticker, logWriter, stateWriter, transport) = (nil, nil, nil, nil)
        (directory, openedStorage, stateLoad) = (nil, nil, nil)
        return {
            let hasLogEnded = log?.end(isAbandoned: !isGraceful) ?? true
            let hasStateEnded = state?.end(changes) ?? load?.thread.end(within: Self.shutdownSeconds) ?? true
            if !hasLogEnded || !hasStateEnded {
                logger.warning("the disk does not respond: stopping without waiting for pending writes")
            }
        }
    }
}
