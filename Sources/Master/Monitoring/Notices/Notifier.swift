// Tells somebody about the verdict (decision 0085): follows the stored settings on every master, and runs a
// `NoticeSender` for them. Without settings, and in a restored copy, it only waits for their key to change.
import API
import Access
import Health
import KVCore
import KVReplica
import LeaderWork
import Logging
import MasterSetup
import NIOCore
import Operations
import Polling
import Raft

package final class Notifier: Sendable {
    private static let key: Key = Key(NoticeSettings.Slot.current.rawValue)
    private static let retryPause: Duration = .seconds(2)

    private let replica: Replica
    private let health: HealthWatch
    private let objects: any ObjectClient
    private let proxy: OutboundProxy
    private let path: String
    private let group: any EventLoopGroup
    private let logger: Logger
    private let task: RestartableTask = RestartableTask()

    package init(
        _ configuration: MasterConfiguration, _ replica: Replica, _ health: HealthWatch, _ objects: any ObjectClient,
        _ group: any EventLoopGroup, _ logger: Logger
    ) {
        (self.replica, self.health, self.objects, self.group, self.logger) = (replica, health, objects, group, logger)
        (proxy, path) = (configuration.access.outboundProxy, "\(configuration.dataDirectory)/notices.json")
    }

    package func start() {
        task.begin { [self] in
            await Periodic(every: .milliseconds(500)).run { await runUntilChange() }
        }
    }

    package func stop() { task.end() }

    /// Calls both URLs of the settings in this slot once. The answer has `failure`, which is null if both took it.
    package func test(_ slot: NoticeSettings.Slot) async -> JSON {
        do {
            // The command has just stored a proposal. The current settings can be tried without a majority.
            if slot == .proposal { try await replica.barrier() }
            guard let record = replica.view().get(Key(slot.rawValue)) else { throw ConfigError("it has no settings") }
            guard let sealed = try ownSettings(record) else { throw ConfigError(SealedNoticeSettings.pausedReason) }
            let client: NoticeClient = try await open(sealed)
            let name: String = replica.configuration.name
            async let sent: String? = client.send(
                Notice(testOf: client.settings.name, sender: name, now: Timestamp.nowSeconds()))
            let failures: [String] = await [client.callAlive(), sent].compactMap(\.self)
            await client.shutdown()
            return ["failure": failures.isEmpty ? .null : .string(failures.joined(separator: "; "))]
        } catch { return ["failure": .string("\(error)")] }
    }

    /// The record of the settings, and the revision of the state that it was read from.
    private var stored: (KeyValue?, Revision) {
        let view: KVView = replica.view()
        return (view.get(Self.key), view.revision)
    }

    /// Returns when the settings have changed, a snapshot has replaced the state, or the task is cancelled.
    private func runUntilChange() async {
        let (change, signal) = AsyncStream.makeStream(of: Void.self)
        let (record, revision): (KeyValue?, Revision) = stored
        let watch: WatchID = replica.watch(KeyRange(Self.key), after: revision) { delivery in
            if case .progress = delivery { return }
            signal.finish()
        }
        let sending: Task<Void, Never>? = record.map { record in Task { await send(with: record) } }
        for await _ in change {}
        sending?.cancel()
        replica.cancel(watch)
    }

    private func send(with record: KeyValue) async {
        var failure = LastingFailure()
        while true {
            do {
                guard let sealed = try ownSettings(record) else {
                    return logger.warning("\(SealedNoticeSettings.pausedReason)")
                }
                let client: NoticeClient = try await open(sealed)
                await NoticeSender(
                    client: client, replica: replica, health: health, revision: record.modRevision,
                    stamp: sealed.stamp, path: path, logger: logger
                ).run()
                return await client.shutdown()
            } catch {
                if failure.isNew(error) { logger.warning("no messages about the health status can be sent: \(error)") }
            }
            do { try await Task.sleep(for: Self.retryPause) } catch { return }
        }
    }

    /// nil if the settings are those of the cluster from which this one was restored.
    private func ownSettings(_ record: KeyValue) throws -> SealedNoticeSettings? {
        let sealed = SealedNoticeSettings(try JSON.parse(record.value))
        return sealed.cluster == "\(replica.configuration.clusterID)" ? sealed : nil
    }

    /// Reads the key from this master's own copy of the state, so that it can start without a majority and say so.
    private func open(_ sealed: SealedNoticeSettings) async throws -> NoticeClient {
        let options = ListOptions(fieldSelector: "metadata.name=\(SettingsKey.name)", resourceVersion: "0")
        guard let secret = try await objects.list(.secrets, namespace: SettingsKey.namespace, options).items.first
        else { throw SettingsKey.lost }
        let settings = try NoticeSettings(sealed, key: try SettingsKey(secret: secret))
        return try NoticeClient(settings, proxy: proxy, group: group, logger: logger)
    }
}
