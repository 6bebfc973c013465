// Runs on every master, leading or not, and keeps in memory what only shows at the moment when it happens: changes of
// the leader, findings and evictions. So the next leader can record what the last one could not.
import API
import Controllers
import Health
import KVCore
import KVReplica
import NIOCore
import NIOPosix
import Raft
import Synchronization

final class HistoryObserver: Sendable {
    /// The newest evictions that a master keeps. Older ones are missing from the counts if no leader took them in time.
    private static let evictionsMax: Int = 4096
    /// The same for changes of nodes. Only the leader takes them, so the other masters reach this limit.
    private static let nodeChangesMax: Int = 1024

    /// What the caches have reported since the leader last asked.
    struct News: Sendable {
        /// Each state that a node took, oldest first. A deleted node has none.
        var nodeChanges: [(name: String, node: NodeSighting?, time: Int64)] = []
        /// Whether the oldest of `nodeChanges` were dropped.
        var lacksNodeChanges: Bool = false
        var hasEvictions: Bool = false
    }

    private let replica: Replica
    private let start: ContinuousClock.Instant = .now
    private let journalLock: Mutex<MasterJournal>
    private let evictionsLock: Mutex<[NodeIncident]> = Mutex([])
    private let news: Mutex<News> = Mutex(News())

    init(_ replica: Replica) {
        self.replica = replica
        let settings: ReplicaConfiguration = replica.configuration
        let timeout: Duration = .milliseconds(Int64(settings.raft.electionTicksMin) * settings.tickMilliseconds)
        journalLock = Mutex(MasterJournal(master: settings.name, electionTimeout: timeout))
    }

    var journal: MasterJournal { journalLock.withLock { $0 } }
    var evictions: [NodeIncident] { evictionsLock.withLock { $0 } }
    var uptime: Duration { .now - start }

    func takeNews() -> News { news.withLock { exchange(&$0, with: News()) } }

    func observe(_ verdict: Verdict) { journalLock.withLock { $0.observe(verdict, now: HistoryStore.now) } }

    func follow(_ caches: Caches) {
        replica.onLeadership { [self] role in observe(role: role) }
        caches.onNodeChange { [self] name, node in
            news.withLock { news in
                if news.nodeChanges.count >= 2 * Self.nodeChangesMax {
                    news.nodeChanges.removeFirst(Self.nodeChangesMax)
                    news.lacksNodeChanges = true
                }
                news.nodeChanges.append((name, node.map(HistoryRecorder.sighting), HistoryStore.now))
            }
        }
        caches.onRemoval { [self] pod, removal in
            keep(
                NodeIncident(
                    evicted: pod.key, from: pod.nodeName, isFenced: removal == .fence,
                    revision: Int64(pod.resourceVersion) ?? 0, now: HistoryStore.now))
        }
        caches.onKubeletEviction { [self] pod in
            // A StatefulSet may have replaced the pod already.
            let stored: JSON? = replica.view().pod(pod)
            let reason: String? = stored?.uid == pod.uid ? stored?["status", "message"]?.string : nil
            keep(
                NodeIncident(
                    evicted: pod.key, by: pod.nodeName, reason: reason, revision: Int64(pod.resourceVersion) ?? 0,
                    now: HistoryStore.now))
        }
    }

    private func keep(_ eviction: NodeIncident) {
        evictionsLock.withLock { evictions in
            if evictions.count >= 2 * Self.evictionsMax { evictions.removeFirst(Self.evictionsMax) }
            evictions.append(eviction)
        }
        news.withLock { $0.hasEvictions = true }
    }

    /// Called on the replica's thread, in the middle of a step.
    private func observe(role: ActingRole) {
        let now = MasterJournal.Moment(wall: HistoryStore.now, uptime: uptime)
        switch role {
        case .leading(let fence):
            // No controller of this term has written yet, so the Lease is as the last leader left it.
            journalLock.withLock { journal in
                journal.follow(replica.configuration.name, term: Int64(clamping: fence.rawValue), at: now) {
                    HistoryStore(replica).lastRenewal()
                }
            }
        case .following(let leader?):
            afterStep { status, journal in
                guard status.leader == leader, let name = status.leaderName, !name.isEmpty else { return }
                journal.follow(name, term: Int64(clamping: status.term.rawValue), at: now)
            }
        case .following(nil):
            let name: String? = journalLock.withLock { $0.lastLeader }
            let leader: PeerID? = replica.status.members.first { $0.name == name }?.id
            let link: PeerMetrics? = replica.metrics.peers.first { $0.id == leader }?.metrics
            // Under a long election timeout, the link gives up on a silent leader first.
            let isConnected: Bool = link.map { $0.isLinked || $0.contact == .silent } ?? true
            journalLock.withLock { $0.loseLeader(isConnected: isConnected, at: now) }
            afterStep { status, journal in
                journal.explainLoss(term: Int64(clamping: status.term.rawValue), isCandidate: status.role == .candidate)
            }
        }
    }

    /// The replica publishes its status at the end of a step. A task of its event loop reads it before the answers
    /// to that step's messages can change it; an input to the replica might wait behind proposals.
    private func afterStep(_ body: @escaping @Sendable (ReplicaStatus, inout MasterJournal) -> Void) {
        let read: @Sendable () -> Void = { [self] in
            let status: ReplicaStatus = replica.status
            journalLock.withLock { body(status, &$0) }
        }
        guard let eventLoop = MultiThreadedEventLoopGroup.currentEventLoop else { return replica.afterInputs(read) }
        eventLoop.execute(read)
    }
}
