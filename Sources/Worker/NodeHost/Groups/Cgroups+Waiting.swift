// Runs blocking cgroup changes on other threads, for async callers.
import Polling
import System

extension Cgroups {
    /// Runs `body` on a separate thread. Only a few run at once, because systemd serializes its work anyway.
    /// `group` is the path of the cgroup, for error messages.
    package func runBlocking<Value: Sendable>(
        _ group: String, _ body: @escaping @Sendable (Cgroups) throws -> Value
    ) async throws -> Value {
        let result: Result<Value, any Error> = await semaphore.withPermit {
            do {
                return .success(try await TimedFileOperation.run("change the group", group) { try body(self) })
            } catch {
                return .failure(error)
            }
        }
        return try result.get()
    }
}
