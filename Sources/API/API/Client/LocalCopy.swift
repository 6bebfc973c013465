// Brings a new leader's informers up to date. They are filled while another master leads, and may not have received its
// last writes when leadership moves. A control loop that acted on such a stale copy would repeat those writes: a job
// would get pods twice, or count one twice.

/// An informer's cache, whatever its value type.
package protocol LocalCopy: Sendable {
    /// The revision that the copy shows.
    var resourceVersion: String { get }
    func waitForSync() async
}

extension Informer: LocalCopy {}

/// Limits of `ObjectClient.bringUpToDate`.
private enum CatchUp {
    /// The longest wait. After it the loops start with their copies as they are: one informer that cannot follow its
    /// collection must not block all loops for ever.
    static let secondsMax: Int64 = 60
    /// The interval at which bookmarks are requested again, because a watch that started later missed the last one.
    static let bookmarkMilliseconds: Int64 = 500
    static let pauseMilliseconds: Int64 = 5
}

extension ObjectClient {
    /// Returns when the copies show everything that was written before the call. Returns early when the task is
    /// cancelled.
    package func bringUpToDate(_ copies: [any LocalCopy]) async {
        for copy in copies { await copy.waitForSync() }
        let end = ContinuousClock.now + .seconds(CatchUp.secondsMax)
        var wanted: UInt64?
        while !Task.isCancelled, ContinuousClock.now < end {
            do throws(StatusError) {
                let present = UInt64(try await requestBookmarks())
                wanted = wanted ?? present
            } catch {
                // Without a majority the current revision cannot be read; the next round tries again.
                await Self.pause(CatchUp.bookmarkMilliseconds)
                continue
            }
            if let wanted, await Self.wait(for: copies, wanted) { return }
        }
    }

    /// Whether the copies reached the revision before the next bookmark is due.
    private static func wait(for copies: [any LocalCopy], _ revision: UInt64) async -> Bool {
        let end = ContinuousClock.now + .milliseconds(CatchUp.bookmarkMilliseconds)
        while copies.contains(where: { UInt64($0.resourceVersion) ?? 0 < revision }) {
            guard !Task.isCancelled, ContinuousClock.now < end else { return false }
            await pause(CatchUp.pauseMilliseconds)
        }
        return true
    }

    /// Sleeps, and returns early when cancelled. The callers check for cancellation themselves.
    private static func pause(_ milliseconds: Int64) async {
        do { try await Task.sleep(for: .milliseconds(milliseconds)) } catch { return }
    }
}
