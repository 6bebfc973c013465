// Wraps a `RuntimeClient` so that each call is reported, for metrics.

extension RuntimeClient {
    /// A copy of the client that reports each finished call to `note`: its name (`RunPodSandbox`), duration and
    /// success.
    package func noting(
        _ note: @escaping @Sendable (_ method: String, _ duration: Duration, _ isGood: Bool) -> Void
    ) -> RuntimeClient {
        RuntimeClient { [call] path, request, seconds throws(RuntimeError) in
            let began = ContinuousClock.now
            let method = String(path[(path.lastIndex(of: "/").map(path.index(after:)) ?? path.startIndex)...])
            do throws(RuntimeError) {
                let answer = try await call(path, request, seconds)
                note(method, .now - began, true)
                return answer
            } catch {
                note(method, .now - began, false)
                throw error
            }
        }
    }
}
