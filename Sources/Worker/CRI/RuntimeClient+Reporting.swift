// Wraps a `RuntimeClient` so that each call is reported, for metrics.

extension RuntimeClient {
    /// A copy of the client that reports each finished call to `report`: its name (`RunPodSandbox`), duration and
    /// success.
    package func reportingCalls(
        _ report: @escaping @Sendable (_ method: String, _ duration: Duration, _ succeeded: Bool) -> Void
    ) -> RuntimeClient {
        RuntimeClient { [call] path, request, seconds throws(RuntimeError) in
            let startedAt = ContinuousClock.now
            let methodStart = path.lastIndex(of: "/").map(path.index(after:)) ?? path.startIndex
            let method = String(path[methodStart...])
            do throws(RuntimeError) {
                let response = try await call(path, request, seconds)
                report(method, .now - startedAt, true)
                return response
            } catch {
                report(method, .now - startedAt, false)
                throw error
            }
        }
    }
}
