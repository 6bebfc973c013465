// Follows an API collection without keeping a copy: it lists, then watches from the list's revision. A watch that ends
// is resumed; if its revision was compacted, the follower lists again, with back-off. Updates are delivered in order,
// one at a time, and none is skipped.

/// The collection that a follower or an informer follows.
package struct InformerScope: Sendable, Hashable {
    package var resource: GroupVersionResource
    /// The namespace; nil for all namespaces, or for a cluster-scoped kind.
    package var namespace: String?
    package var labelSelector: String
    package var fieldSelector: String
    /// See `ListOptions.isMetadataOnly`.
    package var isMetadataOnly = false

    package init(
        _ resource: GroupVersionResource, namespace: String? = nil, labelSelector: String = "",
        fieldSelector: String = ""
    ) {
        self.resource = resource
        self.namespace = namespace
        self.labelSelector = labelSelector
        self.fieldSelector = fieldSelector
    }

    fileprivate var listOptions: ListOptions {
        var options = ListOptions(labelSelector: labelSelector, fieldSelector: fieldSelector)
        options.isMetadataOnly = isMetadataOnly
        return options
    }
}

/// An update that a follower delivers.
package enum FollowerEvent<Item: Sendable>: Sendable {
    /// All objects of the collection at this revision. Any object that is not among them has been deleted.
    case listed([Item], resourceVersion: String)
    case changed(WatchEvent)
    /// The server refused or did not answer. The follower tries again.
    case failed(any Error)
}

/// Delivers the objects of a collection and their changes for as long as `run` runs.
package struct Follower<Item: Sendable>: Sendable {
    private static var pageSize: Int { 500 }
    private static var failuresPerReport: Int { 10 }
    private let client: any ObjectClient
    private let scope: InformerScope
    private let transform: @Sendable (JSON) -> Item?
    private let onEvent: @Sendable (FollowerEvent<Item>) -> Void

    /// `item` converts each listed object, page by page, so that a long list is never in memory as JSON all at once. It
    /// returns nil to skip the object. Watch events are not converted. `onEvent` is called on the task of `run`.
    package init(
        _ client: any ObjectClient, _ scope: InformerScope, item: @escaping @Sendable (JSON) -> Item?,
        onEvent: @escaping @Sendable (FollowerEvent<Item>) -> Void
    ) {
        self.client = client
        self.scope = scope
        transform = item
        self.onEvent = onEvent
    }

    /// Lists and watches until the task is cancelled.
    package func run() async {
        var backoff = FollowerBackoff()
        // The revision up to which all changes were delivered; empty if a list is needed first.
        var revision = ""
        var failures: Int = 0
        while !Task.isCancelled {
            let attemptStart = ContinuousClock.now
            let lastRevision: String = revision
            do {
                if revision.isEmpty { revision = try await list() }
                try await watch(from: &revision)
                failures = 0
            } catch let error as StatusError where error.isExpired {
                revision = ""
            } catch {
                if Task.isCancelled { return }
                onEvent(.failed(error))
                failures = revision == lastRevision ? failures + 1 : 1
                if failures.isMultiple(of: Self.failuresPerReport) { client.reportStall(of: scope, error) }
            }
            let seconds = backoff.seconds(after: ContinuousClock.now - attemptStart)
            let jitter = Double.random(in: 0.5...1)
            do { try await Task.sleep(for: .seconds(seconds * jitter)) } catch { return }
        }
    }

    /// Lists all pages, delivers them as one event, and returns the revision of the list.
    private func list() async throws(StatusError) -> String {
        var options = scope.listOptions
        options.limit = Self.pageSize
        var items: [Item] = []
        while true {
            let page = try await client.list(scope.resource, namespace: scope.namespace, options)
            items += page.items.compactMap(transform)
            options.continueToken = page.continueToken
            if page.continueToken.isEmpty {
                onEvent(.listed(items, resourceVersion: page.resourceVersion))
                return page.resourceVersion
            }
        }
    }

    /// Delivers changes until the watch ends, and advances `revision` with each of them.
    private func watch(from revision: inout String) async throws {
        var options = scope.listOptions
        options.resourceVersion = revision
        for try await event in try await client.watch(scope.resource, namespace: scope.namespace, options) {
            if Task.isCancelled { return }
            onEvent(.changed(event))
            if !event.resourceVersion.isEmpty { revision = event.resourceVersion }
        }
    }
}

/// The delay before a follower's next attempt. The duration of the last attempt is an argument.
package struct FollowerBackoff: Sendable {
    package static let secondsMin = 0.01
    package static let secondsMax = 5.0
    private var seconds = secondsMin

    package init() {}

    /// Returns the next delay. `attemptDuration` is how long the last attempt lasted. The delay doubles if that was
    /// less than a second, and is reset otherwise.
    package mutating func seconds(after attemptDuration: Duration) -> Double {
        seconds = attemptDuration >= .seconds(1) ? Self.secondsMin : min(seconds * 2, Self.secondsMax)
        return seconds
    }
}
