// The loops of one master for one version of the settings: the leader's messages and its sign of life, and this
// master's own messages about a lost majority. Each runs alone, so a hanging receiver or disk stops no other. A ledger
// records a message only after the receiver has taken it, so a fail-over can repeat a message but loses none.
import API
import Health
import KVCore
import KVReplica
import Logging
import MasterSetup
import NIOPosix
import Operations
import Polling
import Raft
import System

struct NoticeSender: Sendable {
    private static let period: Duration = .seconds(1)
    private static let retryPauseMax: Duration = .seconds(60)
    /// Alertmanager forgets its alerts in a restart, so it gets them again after this time.
    private static let repeatPause: Duration = .seconds(60)
    private static let fileBytesMax: Int = 64 << 10

    let client: NoticeClient
    let replica: Replica
    let health: HealthWatch
    /// The revision and the stamp of the stored settings.
    let revision: Revision
    let stamp: String
    /// The file with this master's own ledger.
    let path: String
    let logger: Logger

    /// When a loop may call its URL again.
    private struct Pace {
        var retryAt: ContinuousClock.Instant = .now
        var repeatAt: ContinuousClock.Instant = .now
        var pause: Duration = NoticeSender.period

        mutating func record(isFailure: Bool, repeatingAfter interval: Duration) {
            pause = isFailure ? min(pause * 2, NoticeSender.retryPauseMax, interval) : NoticeSender.period
            if isFailure { retryAt = .now + pause } else { repeatAt = .now + interval }
        }
    }

    /// Returns when the task is cancelled.
    func run() async {
        await withDiscardingTaskGroup { group in
            if client.settings.url != nil {
                group.addTask { await tellMajority() }
                group.addTask { repeat { await tellCluster() } while await Self.pause() }
            }
            if client.settings.aliveURL != nil { group.addTask { await showLife() } }
        }
    }

    /// Returns false if the task is cancelled.
    private static func pause() async -> Bool {
        do { try await Beat.sleep(atMost: period) } catch { return false }
        return true
    }

    private var leadingTerm: Term? {
        let status: ReplicaStatus = replica.status
        return status.role == .leader ? status.term : nil
    }

    /// Sends what the receiver lacks, if that is due.
    private func deliver(_ ledger: inout NoticeLedger, _ pace: inout Pace, floor: () -> HealthLevel = { .ok }) async {
        let now: Double = Timestamp.nowSeconds()
        let isRepeated: Bool = client.settings.format == .alertmanager && .now >= pace.repeatAt
        guard .now >= pace.retryAt, ledger.isDue(at: now) || (isRepeated && !ledger.isEmpty) else { return }
        let notice = Notice(
            ledger, floor: floor(), cluster: client.settings.name, sender: replica.configuration.name, now: now)
        let failure: String? = notice.hasContent(as: client.settings.format) ? await client.send(notice) : nil
        if Task.isCancelled, failure != nil { return }
        pace.record(isFailure: failure != nil, repeatingAfter: Self.repeatPause)
        if let failure {
            if failure != ledger.failure { logger.warning("a message about the health status waits: \(failure)") }
            ledger.failure = failure
        } else {
            if ledger.newsCount > 0 { logger.info("a message about the health status was sent") }
            ledger.didSend(at: now)
        }
    }

    // MARK: The leader

    /// Runs while this master leads in its present term. The working copy outlasts a failed write.
    private func tellCluster() async {
        guard let term = leadingTerm else { return }
        // A new leader may not have applied the last ledger of its predecessor yet.
        do { try await replica.barrier() } catch { return }
        var (ledger, pace, isRefused): (NoticeLedger, Pace, Bool) = (storedLedger, Pace(), false)
        var saved: NoticeLedger = ledger
        func save() async {
            guard ledger != saved else { return }
            do throws(ProposeError) {
                try await store(ledger, fence: term)
                (saved, isRefused) = (ledger, false)
            } catch {
                if !isRefused, error != .fenced { logger.warning("the sent messages cannot be recorded: \(error)") }
                isRefused = true
            }
        }
        repeat {
            ledger.observe(health.verdict, for: .cluster, now: Timestamp.nowSeconds())
            if !isRefused { await save() }
            guard leadingTerm == term else { return }
            await deliver(&ledger, &pace)
            await save()
        } while await Self.pause() && leadingTerm == term
    }

    /// A damaged ledger counts as empty, so the receiver gets the open findings again.
    private var storedLedger: NoticeLedger {
        do {
            return NoticeLedger(
                try replica.view().get(Key(NoticeLedger.key)).map { try JSON.parse($0.value) } ?? [:], stamp: stamp)
        } catch { return NoticeLedger(stamp: stamp) }
    }

    /// Writes nothing once the settings have changed.
    private func store(_ ledger: NoticeLedger, fence: Term) async throws(ProposeError) {
        let settings = KeyRange(Key(NoticeSettings.Slot.current.rawValue))
        var txn = Txn(
            compares: [Compare(range: settings, .equal, .modRevision(revision))],
            success: [.put(Key(NoticeLedger.key), ledger.tree.serialized())])
        // A full store is told too, so this one bounded key may use the reserve for deletions.
        txn.isPartOfDeletion = true
        _ = try await replica.propose(txn, fence: fence)
    }

    /// A message that cannot be delivered stops the sign of life too, so that the other receiver raises the alarm.
    private func showLife() async {
        var (pace, lastFailure): (Pace, String?) = (Pace(), nil)
        repeat {
            guard .now >= max(pace.retryAt, pace.repeatAt), leadingTerm != nil else { continue }
            let verdict: Verdict = health.verdict
            guard verdict.level < .failing, !verdict.isMissing, storedLedger.failure == nil else { continue }
            let failure: String? = await client.callAlive()
            if let failure, failure != lastFailure, !Task.isCancelled {
                logger.warning("the heartbeat was not accepted: \(failure)")
            }
            // The next round may come up to a period after it is due.
            let interval: Duration = .seconds(client.settings.aliveSeconds) - Self.period / 2
            pace.record(isFailure: failure != nil, repeatingAfter: interval)
            lastFailure = failure
        } while await Self.pause()
    }

    // MARK: Without a majority

    /// The store takes no writes then, so the ledger is a file. It is written last, because the disk may hang.
    private func tellMajority() async {
        var (ledger, pace): (NoticeLedger, Pace) = (ownLedger, Pace())
        var saved: NoticeLedger = ledger
        repeat {
            ledger.observe(health.verdict, for: .majority, now: Timestamp.nowSeconds())
            await deliver(&ledger, &pace) { storedLedger.level }
            guard ledger != saved else { continue }
            saved = ledger
            do {
                try await NIOThreadPool.singleton.runIfActive { [path, bytes = ledger.tree.serialized()] in
                    try Files.write(bytes, to: path, mode: 0o600, isDurable: true)
                }
            } catch { logger.warning("the sent messages cannot be recorded: \(error)") }
        } while await Self.pause()
    }

    private var ownLedger: NoticeLedger {
        guard Files.exists(path) else { return NoticeLedger(stamp: stamp) }
        do { return NoticeLedger(try JSON.parse(try Files.read(path, limit: Self.fileBytesMax)), stamp: stamp) } catch {
            logger.warning("ignoring the record of sent messages: \(error)")
            return NoticeLedger(stamp: stamp)
        }
    }
}
