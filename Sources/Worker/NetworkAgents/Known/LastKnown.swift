// The folder in which a worker keeps what it last knew of the cluster's network, one file for each watched collection.
// With it, a worker that starts without a majority of masters still serves DNS, Services and the pod network.
import API
import Logging
import NodeTrials
import Synchronization

package final class LastKnown: Sendable {
    private static let saveInterval: Duration = .seconds(1)
    /// The time until the next attempt after one that has failed.
    private static let retryInterval: Duration = .seconds(15)

    package let logger: Logger
    private let folder: String
    private let collections = Mutex<[String: KnownCollection]>([:])
    private let isFailing = Mutex(false)

    package init(folder: String, logger: Logger) { (self.folder, self.logger) = (folder, logger) }

    /// A worker and its node proxy together watch each resource at most twice: all objects, and the one that concerns
    /// their own node.
    func collection(_ resource: GroupVersionResource, _ options: ListOptions) -> KnownCollection {
        let name = resource.resource + (options.fieldSelector.isEmpty ? "" : "-own")
        return collections.withLock { all in
            let collection = all[name] ?? KnownCollection(path: "\(folder)/\(name)")
            all[name] = collection
            return collection
        }
    }

    /// Runs until the task is cancelled, and then saves once more.
    package func keepSaving() async throws {
        try await Repeater.run {
            self
        } step: { known in
            known.save() ? Self.saveInterval : Self.retryInterval
        }
        save()
    }

    /// Writes what has changed, and returns whether that has worked. Blocks.
    @discardableResult package func save() -> Bool {
        var failure: (any Error)?
        for collection in collections.withLock({ Array($0.values) }) {
            do { try collection.save() } catch { failure = error }
        }
        let hadFailed = isFailing.withLock { exchange(&$0, with: failure != nil) }
        if let failure, !hadFailed { logger.error("cannot save the network's state for a restart: \(failure)") }
        return failure == nil
    }
}
