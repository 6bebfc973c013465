// The leader's loop that feeds the history with observations and writes its changes, for one term. The working copy
// outlasts a failed write. If the term ends first, the next leader derives the same entries from the same sources.
import API
import Controllers
import Health
import KVReplica
import LeaderWork
import Logging
import MasterSetup
import Polling
import Raft
import Synchronization

struct HistoryRecorder {
    private static let period: Duration = .seconds(1)
    /// The other masters are asked in one of so many rounds, and in each of the `eagerRounds` after a change.
    private static let roundsPerQuery: Int = 15
    private static let eagerRounds: Int = 10
    private static let surveyAgeMax: Duration = .seconds(5)
    /// A leader that knew no leader before waits so many rounds for the accounts of all other masters.
    private static let accountRoundsMax: Int = 5
    private static let roundsPerRetry: Int = 5
    /// A master that has just started may not have had the time to find what the history has as open.
    private static let verdictDelay: Duration = .seconds(30)
    /// Beyond so many unrecorded Events of one reason, the oldest are dropped.
    private static let incidentsMax: Int = 4096

    private final class Incidents: Sendable {
        let waiting: Mutex<[NodeIncident]> = Mutex([])

        func add(_ new: [NodeIncident]) { waiting.withLock { $0 = ($0 + new).suffix(HistoryRecorder.incidentsMax) } }
    }

    private let master: HistoryTask
    private let term: LeaderTerm
    private let repairs: Incidents = Incidents()
    private let moves: Incidents = Incidents()
    private let events: EventRecorder
    private var history: ClusterHistory
    private var contacts: ContactWatch = ContactWatch()
    private var round: Int = 0
    private var eagerUntil: Int = HistoryRecorder.eagerRounds
    private var connections: UInt64 = 0
    private var silent: Set<String> = []
    private var hasReadCaches: Bool = false
    /// The revision of the pods' cache in the last round. Its handlers have since been called for all changes up to it.
    private var podRevision: Int64 = 0
    /// The round of the last write, if it failed.
    private var failedRound: Int?

    /// A leader has applied all writes of earlier terms, so its own copy of the store is current.
    init(_ master: HistoryTask, _ term: LeaderTerm) {
        (self.master, self.term) = (master, term)
        history = HistoryStore(master.replica).read()
        events = EventRecorder(
            component: "tern-health", host: master.replica.configuration.name, now: { HistoryStore.now })
    }

    private var termNumber: Int64 { Int64(clamping: term.number.rawValue) }

    mutating func run() async {
        let cluster: String = String(master.replica.configuration.clusterID, radix: 16)
        history.begin(cluster: cluster, term: termNumber, now: HistoryStore.now)
        let areCachesCurrent: Flag = Flag()
        let sources: Task<Void, Never> = Task {
            [caches = master.caches, client = term.client, repairs, moves] in
            await client.bringUpToDate([caches.nodes.copy, caches.pods.copy])
            areCachesCurrent.isSet.store(true, ordering: .releasing)
            async let moving: Void = Self.follow(BalancerMove.reason, into: moves, client) {
                NodeIncident(move: $0, now: HistoryStore.now)
            }
            await Self.follow("Repaired", into: repairs, client) { NodeIncident(repair: $0, now: HistoryStore.now) }
            await moving
        }
        defer { sources.cancel() }
        await Periodic(every: Self.period).run {
            await observeMasters()
            if Task.isCancelled { return }
            if areCachesCurrent.isSet.load(ordering: .acquiring) { observeNodes() }
            observeFindings()
            history.observe(orders: HistoryStore(master.replica).orders, now: HistoryStore.now)
            for entry in history.takeNews() { announce(entry) }
            await write()
            round += 1
        }
    }

    private func announce(_ entry: HistoryEntry) {
        master.logger.notice("\(entry.message)", metadata: ["history": "\(entry.kind.rawValue)"])
        guard let event = FindingEvent(entry, among: master.observer.journal.findings ?? []) else { return }
        events.record(
            event.object, warning: event.isWarning, reason: event.reason, message: entry.message, through: term.client)
    }

    private mutating func write() async {
        guard history.hasChanges, round >= failedRound.map({ $0 + Self.roundsPerRetry }) ?? 0 else { return }
        do throws(ProposeError) {
            try await HistoryStore(master.replica).write(&history, fence: term.number)
            failedRound = nil
        } catch {
            if failedRound == nil, !Task.isCancelled, error != .fenced {
                master.logger.warning("the history cannot be written, and waits in memory: \(error)")
            }
            failedRound = round
        }
    }

    // MARK: Masters

    private mutating func observeMasters() async {
        let status: ReplicaStatus = master.replica.status
        var masters: [MasterSighting] = sightings(status)
        let nowSilent: Set<String> = Set(masters.filter { $0.contact != .heard && $0.contact != .unknown }.map(\.name))
        if nowSilent != silent || status.counters.connectionsTotal != connections {
            (silent, connections) = (nowSilent, status.counters.connectionsTotal)
            eagerUntil = round + Self.eagerRounds
        }
        if round < eagerUntil || round.isMultiple(of: Self.roundsPerQuery) {
            let survey: MasterSurvey = await master.surveyor.survey(age: round < eagerUntil ? .zero : Self.surveyAgeMax)
            for index in masters.indices {
                guard let report = survey[masters[index].name] else { continue }
                masters[index].startedAt = report.journal["startedAt"]?.string
                masters[index].version = report.journal["version"]?.string
                masters[index].heldAddress = report.sharedAddress.flatMap { $0.isHeld ? $0.address : nil }
            }
            observeJournals(survey)
        }
        history.observe(masters: masters, leader: status.name, now: HistoryStore.now)
    }

    /// A member without a name was added but has not started yet.
    private mutating func sightings(_ status: ReplicaStatus) -> [MasterSighting] {
        let links: [(id: PeerID, metrics: PeerMetrics)] = master.replica.metrics.peers
        var received: [String: UInt64] = [:]
        for member in status.members where member.id != status.id && !member.name.isEmpty {
            let link: PeerMetrics? = links.first { $0.id == member.id }?.metrics
            received[member.name] = link?.receivedBytes.load(ordering: .relaxed) ?? 0
        }
        let others: [String: MasterSighting.Contact] = contacts.round(received: received, now: HistoryStore.now)
        return [MasterSighting(status.name, .heard)] + others.map { MasterSighting($0.key, $0.value) }
    }

    private mutating func observeJournals(_ survey: MasterSurvey) {
        let own: JournalExcerpt = master.observer.journal.excerpt
        // Another master may have run all the time, and know the real cause.
        let hasAllAnswers: Bool = survey.reports.count == survey.masters.count
        if own.elections.last?.cause == .start, !hasAllAnswers, round < Self.accountRoundsMax { return }
        let others: [JournalExcerpt] = survey.reports.filter { $0.name != master.replica.configuration.name }.map {
            JournalExcerpt($0.journal, of: $0.name)
        }
        history.observe(journals: [own] + others, term: termNumber, now: HistoryStore.now)
    }

    // MARK: Nodes and findings

    private mutating func observeNodes() {
        let caches: Caches = master.caches
        let (news, now): (HistoryObserver.News, Int64) = (master.observer.takeNews(), HistoryStore.now)
        // The changes before the first round may be in the history already, from an earlier leader.
        for (name, node, time) in news.nodeChanges where hasReadCaches {
            if let node { history.observe(node, now: time) } else { history.forget(node: name) }
        }
        if news.lacksNodeChanges || !hasReadCaches {
            history.observe(nodes: caches.nodes.all.map(Self.sighting), now: now)
        }
        history.observe(repairs: repairs.waiting.withLock { exchange(&$0, with: []) }, now: now)
        history.observe(moves: moves.waiting.withLock { exchange(&$0, with: []) }, now: now)
        let evictions: [NodeIncident] = news.hasEvictions || !hasReadCaches ? master.observer.evictions : []
        history.observe(evictions: evictions, complete: podRevision, now: now)
        podRevision = Int64(clamping: caches.pods.revision)
        hasReadCaches = true
    }

    static func sighting(_ node: NodeView) -> NodeSighting {
        let readiness: NodeSighting.Readiness =
            switch node.ready {
            case "True": .ready
            case "False": .notReady(reason: node.conditions["Ready"]?.reason ?? "")
            default: .silent
            }
        return NodeSighting(node.name, readiness, version: node.kubeletVersion)
    }

    private mutating func observeFindings() {
        let findings: [HealthFinding]? = master.observer.journal.findings
        guard findings != nil || master.observer.uptime > Self.verdictDelay else { return }
        history.observe(findings: findings ?? [], now: HistoryStore.now)
    }

    /// Events stay for an hour, so a new leader finds those that its predecessor did not record.
    private static func follow(
        _ reason: String, into queue: Incidents, _ client: any ObjectClient,
        read: @escaping @Sendable (JSON) -> NodeIncident?
    ) async {
        let scope = InformerScope(.events, namespace: "default", fieldSelector: "reason=\(reason)")
        let follower = Follower(client, scope, item: read) { (event: FollowerEvent<NodeIncident>) in
            switch event {
            case .listed(let incidents, _): queue.add(incidents)
            case .changed(.added(let object)), .changed(.modified(let object)):
                if let incident = read(object) { queue.add([incident]) }
            // The follower itself reports a failure that lasts.
            case .changed(.deleted), .changed(.bookmark), .failed: break
            }
        }
        await follower.run()
    }
}

private final class Flag: Sendable {
    let isSet: Atomic<Bool> = Atomic(false)
}
