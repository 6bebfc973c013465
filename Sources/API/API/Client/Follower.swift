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

    package init(
        _ resource: GroupVersionResource, namespace: String? = nil, labelSelector: String = "",
        fieldSelector: String = ""
    ) {
        self.resource = resource
        self.namespace = namespace
        self.labelSelector = labelSelector
        self.fieldSelector = fieldSelector
    }
}

/// An update that a follower delivers.
package enum FollowerNews<Item: Sendable>: Sendable {
    /// All objects of the collection at this revision. Any object that is not among them has been deleted.
    case listed([Item], resourceVersion: String)
    case changed(WatchEvent)
    /// The server refused or did not answer. The follower tries again.
    case failed(any Error)
}

/// Delivers the objects of a collection and their changes for as long as `run` runs.
package struct Follower<Item: Sendable>: Sendable {
    private static var pageItems: Int { 500 }
    private let client: any ObjectClient
    private let scope: InformerScope
    private let item: @Sendable (JSON) -> Item?
    private let tell: @Sendable (FollowerNews<Item>) -> Void

    /// `item` converts each listed object, page by page, so that a long list is never in memory as JSON all at once. It
    /// returns nil to skip the object.
    package init(
        _ client: any ObjectClient, _ scope: InformerScope, item: @escaping @Sendable (JSON) -> Item?,
        tell: @escaping @Sendable (FollowerNews<Item>) -> Void
    ) {
        self.client = client
        self.scope = scope
        self.item = item
        self.tell = tell
    }

    /// Lists and watches until the task is cancelled.
    package func run() async {
        var backoff = FollowerBackoff()
        // The revision up to which all changes were delivered; empty if a list is needed first.
        var version = ""
        while !Task.isCancelled {
            let began = ContinuousClock.now
            do {
                if version.isEmpty { version = try await list() }
                try await watch(from: &version)
            } catch let error as StatusError where error.isExpired {
                version = ""
            } catch {
                if !Task.isCancelled { tell(.failed(error)) }
            }
            let seconds = backoff.seconds(after: ContinuousClock.now - began)
            do { try await Task.sleep(for: .seconds(seconds * Double.random(in: 0.5...1))) } catch { return }
        }
    }

    private func list() async throws(StatusError) -> String {
        var options = ListOptions(
            labelSelector: scope.labelSelector, fieldSelector: scope.fieldSelector, limit: Self.pageItems)
        var items: [Item] = []
        while true {
            let page = try await client.list(scope.resource, namespace: scope.namespace, options)
            items += page.items.compactMap(item)
            options.continueToken = page.continueToken
            if page.continueToken.isEmpty {
                tell(.listed(items, resourceVersion: page.resourceVersion))
                return page.resourceVersion
            }
        }
    }

    private func watch(from version: inout String) async throws {
        let options = ListOptions(
            labelSelector: scope.labelSelector, fieldSelector: scope.fieldSelector, resourceVersion: version)
        for try await event in try await client.watch(scope.resource, namespace: scope.namespace, options) {
            if Task.isCancelled { return }
            tell(.changed(event))
            if !event.resourceVersion.isEmpty { version = event.resourceVersion }
        }
    }
}

/// The delay before a follower's next attempt. The duration of the last attempt is an argument.
package struct FollowerBackoff: Sendable {
    package static let secondsMin = 0.01
    package static let secondsMax = 5.0
    private var seconds = secondsMin

    package init() {}

    /// Returns the next delay. `held` is how long the last attempt lasted. The delay doubles if that was less than a
    /// second, and is reset otherwise.
    package mutating func seconds(after held: Duration) -> Double {
        seconds = held >= .seconds(1) ? Self.secondsMin : min(seconds * 2, Self.secondsMax)
        return seconds
    }
}
