// Follows a collection of the API and keeps no copy of it: a list, then a watch from the list's revision. A watch that
// ends goes on where it was; when the history is gone, everything is listed again, with back-off. The news come in
// order, one at a time, and none is left out.

/// The collection that a follower or an informer follows.
package struct InformerScope: Sendable, Hashable {
    package var resource: GroupVersionResource
    /// nil: all namespaces, or a cluster-scoped kind.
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

/// The news of a follower.
package enum FollowerNews<Item: Sendable>: Sendable {
    /// All objects of the collection at this revision. Others that were known are gone.
    case listed([Item], resourceVersion: String)
    case changed(WatchEvent)
    /// The server refused or did not answer. The follower tries again.
    case failed(any Error)
}

/// Tells the objects of a collection and their changes while `run` runs.
package struct Follower<Item: Sendable>: Sendable {
    private static var pageItems: Int { 500 }
    private let client: any ObjectClient
    private let scope: InformerScope
    private let item: @Sendable (JSON) -> Item?
    private let tell: @Sendable (FollowerNews<Item>) -> Void

    /// `item` makes what `listed` contains of each object, page by page, so that the whole trees of a long list are never
    /// in memory together; nil leaves the object out.
    package init(
        _ client: any ObjectClient, _ scope: InformerScope, item: @escaping @Sendable (JSON) -> Item?,
        tell: @escaping @Sendable (FollowerNews<Item>) -> Void
    ) {
        self.client = client
        self.scope = scope
        self.item = item
        self.tell = tell
    }

    /// Follows until the task is cancelled.
    package func run() async {
        var backoff = FollowerBackoff()
        // Everything up to this revision was told; "": list first.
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

/// The pause before a follower's next attempt. A value; the time that the last one took is an argument.
package struct FollowerBackoff: Sendable {
    package static let secondsMin = 0.01
    package static let secondsMax = 5.0
    private var seconds = secondsMin

    package init() {}

    /// A watch that held for a while ended in the normal course of things; quick ends in a row mean trouble.
    package mutating func seconds(after held: Duration) -> Double {
        seconds = held >= .seconds(1) ? Self.secondsMin : min(seconds * 2, Self.secondsMax)
        return seconds
    }
}
