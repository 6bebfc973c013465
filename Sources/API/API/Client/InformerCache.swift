// Brings a new leader's informers up to date. They are filled while another master leads, and may not have received its
// last writes when leadership moves. A control loop that acted on such a stale cache would repeat those writes: a job
// would get pods twice, or count one twice.

/// An informer's cache, whatever its value type.
package protocol InformerCache: Sendable {
    /// The revision that the cache shows.
    var resourceVersion: String { get }
    /// Returns once the first list has been delivered, or the informer was stopped.
    func waitForSync() async
}

extension Informer: InformerCache {}

/// Limits of `ObjectClient.bringUpToDate`.
private enum CatchUpLimits {
    /// The interval at which bookmarks are requested again, because a watch that started later missed the last one.
    static let bookmarkIntervalMilliseconds: Int64 = 500
    static let pollIntervalMilliseconds: Int64 = 5
}

extension ObjectClient {
    /// Returns when the caches show everything that was written before the call, however long that takes. Returns
    /// early when the task is cancelled.
    package func bringUpToDate(_ caches: [any InformerCache]) async {
        LoopMonitor.beginRequest()
        defer { LoopMonitor.endRequest() }
        for cache in caches { await cache.waitForSync() }
        // The store's revision at the first successful read. Later reads only trigger new bookmarks.
        var targetRevision: UInt64?
        while !Task.isCancelled {
            do throws(StatusError) {
                // `requestBookmarks` returns the store's revision. The bookmarks advance the caches to it, even those
                // whose collection has not changed.
                let currentRevision = UInt64(try await requestBookmarks())
                targetRevision = targetRevision ?? currentRevision
            } catch {
                // Without a majority the current revision cannot be read; the next round tries again.
                await Self.pause(CatchUpLimits.bookmarkIntervalMilliseconds)
                continue
            }
            if let targetRevision, await Self.wait(for: caches, targetRevision) { return }
        }
    }

    /// Whether the caches reached the revision before the next bookmark is due.
    private static func wait(for caches: [any InformerCache], _ revision: UInt64) async -> Bool {
        let deadline = ContinuousClock.now + .milliseconds(CatchUpLimits.bookmarkIntervalMilliseconds)
        while caches.contains(where: { (UInt64($0.resourceVersion) ?? 0) < revision }) {
            guard !Task.isCancelled, ContinuousClock.now < deadline else { return false }
            await pause(CatchUpLimits.pollIntervalMilliseconds)
        }
        return true
    }

    /// Sleeps, and returns early when cancelled. The callers check for cancellation themselves.
    private static func pause(_ milliseconds: Int64) async {
        do { try await Task.sleep(for: .milliseconds(milliseconds)) } catch { return }
    }
}
