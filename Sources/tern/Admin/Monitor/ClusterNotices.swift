// The steps of `tern notify`. They need a certificate of the store's CA, which only a master's identity directory
// gives. The masters themselves send each test, because their firewall, proxy and CAs decide whether it arrives.
import API
import APIClient
import Health
import NIOCore
import Operations
import Program

package struct ClusterNotices {
    private typealias Slot = NoticeSettings.Slot

    /// A master waits 10 s for a receiver.
    private static let testTimeMax: TimeAmount = .seconds(20)
    private static let absence: String = "no receiver is set up: see tern notify enable --help"

    private let target: ClusterTarget
    private let store: StoreClient

    package init(_ target: ClusterTarget) async throws { (self.target, store) = (target, try await target.store()) }

    /// Stores the settings, if the test of each running master arrives.
    package func enable(_ settings: NoticeSettings) async throws {
        let key: SettingsKey = try await target.connect().closing {
            try await SettingsKey.findOrCreate(through: $0.client)
        }
        let (stored, cluster): (SealedNoticeSettings?, String) = try await read()
        var former: NoticeSettings?
        do { former = try stored.map { try NoticeSettings($0, key: key) } } catch {
            printError("warning: the former settings cannot be read, and are replaced")
        }
        if stored?.cluster != cluster, former?.sharesReceiver(with: settings) == true { try await requireNoOriginal() }
        let proposal: JSON = try settings.sealed(with: key, cluster: cluster).tree
        try await store.write(Slot.proposal.rawValue, proposal)
        do {
            try await test(.proposal)
            // Storing the same settings again would make the leader repeat the open findings.
            if stored?.cluster != cluster || former != settings {
                let seen: [String: JSON?] = [Slot.proposal.rawValue: proposal]
                guard try await store.write(Slot.current.rawValue, proposal, ifUnchanged: seen) else {
                    throw CommandFailure("another command has changed the settings meanwhile: repeat this one")
                }
            }
        } catch {
            do { try await withdraw(proposal) } catch { printError("cannot remove the new settings: \(error)") }
            throw error
        }
        try await withdraw(proposal)
        printLine(Self.describe(settings).joined(separator: "\n"))
        if settings.aliveURL != nil { printLine("Confirm at the dead man's switch that the test has arrived.") }
    }

    /// Lets a restored cluster go on with the settings of its original.
    package func resume() async throws {
        guard let stored = try await read().0 else { throw CommandFailure(Self.absence) }
        try await enable(try await open(stored))
    }

    package func disable(consent: Consent) async throws {
        try consent.obtain("The masters send no more messages and no heartbeats, and forget both URLs.")
        try await store.removeAll(below: NoticeSettings.prefix)
        printLine("The masters send nothing.")
    }

    /// It needs no majority.
    package func test() async throws { try await test(.current) }

    /// Fails if the settings pause, or if the leader's last message was not taken.
    package func show() async throws -> CommandReport {
        guard case (let stored?, let cluster) = try await read() else {
            return CommandReport("The masters send nothing: see tern notify enable --help", ["state": "off"])
        }
        let settings: NoticeSettings = try await open(stored)
        let ledger = NoticeLedger(try await store.read(NoticeLedger.key).value ?? [:], stamp: stored.stamp)
        let isPaused: Bool = stored.cluster != cluster
        let trouble: String? = isPaused ? SealedNoticeSettings.pausedReason : ledger.failure
        let sentAt: String? = ledger.sentAt.map(Timestamp.text)
        let tree: JSON = [
            "state": isPaused ? "paused" : "on", "name": .string(settings.name),
            "receiver": JSON(orNull: settings.url?.origin), "format": .string(settings.format.rawValue),
            "aliveReceiver": JSON(orNull: settings.aliveURL?.origin),
            "aliveSeconds": .int(Int64(settings.aliveSeconds)),
            "sentAt": JSON(orNull: sentAt), "waiting": .int(Int64(ledger.newsCount)), "trouble": JSON(orNull: trouble)
        ]
        let more: [String?] = [
            sentAt.map { "The leader's last message went at \($0)." },
            ledger.newsCount > 0 ? "Findings that wait for the next message: \(ledger.newsCount)." : nil,
            trouble.map { "trouble: \($0)" }
        ]
        return CommandReport(
            lines: Self.describe(settings) + more.compactMap(\.self), tree, status: trouble == nil ? .success : .failure
        )
    }

    private static func describe(_ settings: NoticeSettings) -> [String] {
        [
            settings.url.map {
                "Changes of the health status go to \($0.origin), in the format \(settings.format.rawValue)."
            },
            settings.aliveURL.map { "A heartbeat goes to \($0.origin) every \(settings.aliveSeconds) s." }
        ].compactMap(\.self)
    }

    private func read() async throws -> (SealedNoticeSettings?, cluster: String) {
        let (value, cluster): (JSON?, String) = try await store.read(Slot.current.rawValue)
        return (value.map { SealedNoticeSettings($0) }, cluster)
    }

    private func open(_ stored: SealedNoticeSettings) async throws -> NoticeSettings {
        guard let key = try await target.connect().closing({ try await SettingsKey.find(through: $0.client) }) else {
            throw SettingsKey.lost
        }
        return try NoticeSettings(stored, key: key)
    }

    /// Leaves the proposal of another command alone.
    private func withdraw(_ proposal: JSON) async throws {
        _ = try await store.write(Slot.proposal.rawValue, .none, ifUnchanged: [Slot.proposal.rawValue: proposal])
    }

    /// A copy that gave its original's sign of life would hide the original's death.
    private func requireNoOriginal() async throws {
        guard let original = try await store.read(OriginalCluster.key).value.map({ OriginalCluster($0) }),
            let address = try await original.answering().first
        else { return }
        throw CommandFailure(
            "this cluster is a copy, and this receiver belongs to its original, which answers at \(address). If that "
                + "is another program: \(OriginalCluster.takeOverCommand) --though-others-answer")
    }

    /// Any master may have to send, so each is asked. One that is down gets a warning.
    private func test(_ slot: Slot) async throws {
        let directory = try await MasterDirectory(target)
        let answers: [JSON?] = try await directory.askAll(slot.testPath, method: "POST", within: Self.testTimeMax)
        var failures: [String] = []
        for (master, answer) in zip(directory.masters, answers) {
            guard let answer else {
                printError("warning: \(master.name) does not answer, so it has sent no test")
                continue
            }
            if answer["failure"]?.isNull == true {
                printLine("\(master.name) has sent a test.")
            } else {
                let reason: String? = answer["failure"]?.string ?? answer["message"]?.string
                failures.append("\(master.name): \(reason ?? "it gives no reason")")
            }
        }
        if answers.allSatisfy({ $0 == .none }) { failures.append("no master answers: see 'tern status'") }
        guard !failures.isEmpty else { return }
        let outcome: String = slot == .proposal ? "the test failed, so nothing was changed" : "the test failed"
        throw CommandFailure(([outcome] + failures).joined(separator: "\n  "))
    }
}
