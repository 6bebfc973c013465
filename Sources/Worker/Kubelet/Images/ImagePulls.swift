// Pulls images. Concurrent pulls of the same image with the same credentials are merged, and the number of parallel
// pulls can be limited. A shared pull continues when one of its pods stops waiting.
import CRI
import NodeHost
import Pods
import Polling
import Synchronization
import System

/// The result of a successful pull.
struct PulledImage: Sendable {
    /// The image's reference as the runtime reports it.
    var reference: String
    /// The credentials that the pull used; nil if it was anonymous.
    var login: RegistryLogin?
    /// The duration of the pull, without the time that it waited for other pulls.
    var duration: Nanoseconds
}

final class ImagePulls: Sendable {
    typealias Outcome = Result<PulledImage, RuntimeError>
    private typealias Pull = Task<Outcome, Never>
    /// Identifies a shared pull. It includes the credentials, so that no pod gets an image through another pod's
    /// access.
    private struct Key: Hashable {
        var image: String
        var logins: [RegistryLogin]
    }

    private let runtime: any ContainerRuntime
    /// Limits the concurrent pulls; nil for no limit.
    private let semaphore: AsyncSemaphore?
    private let running = Mutex<[Key: Pull]>([:])

    init(runtime: any ContainerRuntime, pullsMax: Int?) {
        self.runtime = runtime
        semaphore = pullsMax.map(AsyncSemaphore.init)
    }

    /// Pulls an image, sharing the pull with other callers; nil if the caller was cancelled. `record` runs the pull and
    /// stores its result. It is called once for all callers, even if none of them is still waiting.
    func pull(
        _ image: String, _ logins: [RegistryLogin], _ sandbox: SandboxConfig,
        record: @escaping @Sendable (_ pull: @Sendable () async -> Outcome) async -> Outcome
    ) async -> Outcome? {
        let key = Key(image: image, logins: logins)
        let task = running.withLock { running in
            if let pull = running[key] { return pull }
            // The pull removes itself when it ends, so that no later pull gets an old result.
            let pull = Pull { [self] in
                defer { self.running.withLock { $0[key] = nil } }
                guard let semaphore else { return await record { await self.pullWithEachLogin(key, sandbox) } }
                return await semaphore.withPermit { await record { await self.pullWithEachLogin(key, sandbox) } }
            }
            running[key] = pull
            return pull
        }
        return await Self.wait(for: task)
    }

    /// Tries each set of credentials in order. If none works, the last error is the result.
    private func pullWithEachLogin(_ key: Key, _ sandbox: SandboxConfig) async -> Outcome {
        let startedAt = Clock.steady()
        var attempts: [RegistryLogin?] = key.logins
        // Without credentials, pull once anonymously.
        if attempts.isEmpty { attempts = [nil] }
        // Code 2 is the gRPC status UNKNOWN.
        var lastError = RuntimeError(code: 2, message: "no credentials were tried")
        for login in attempts {
            do throws(RuntimeError) {
                let reference = try await runtime.pullImage(
                    key.image, credentials: login?.credentials, sandbox: sandbox)
                return .success(PulledImage(reference: reference, login: login, duration: Clock.steady() &- startedAt))
            } catch {
                lastError = error
            }
        }
        return .failure(lastError)
    }

    private static func wait(for task: Pull) async -> Outcome? {
        let waiter = PullWaiter()
        return await withTaskCancellationHandler {
            await withCheckedContinuation { continuation in
                waiter.set(continuation)
                Task { waiter.resume(await task.value) }
            }
        } onCancel: {
            waiter.resume(nil)
        }
    }
}

/// A continuation that is resumed once, by the pull or by a cancellation.
private final class PullWaiter: Sendable {
    private struct State {
        var continuation: CheckedContinuation<ImagePulls.Outcome?, Never>?
        var isDone = false
    }
    private let state = Mutex(State())

    func set(_ continuation: CheckedContinuation<ImagePulls.Outcome?, Never>) {
        let isDone = state.withLock { state in
            if !state.isDone { state.continuation = continuation }
            return state.isDone
        }
        if isDone { continuation.resume(returning: nil) }
    }

    func resume(_ outcome: ImagePulls.Outcome?) {
        let continuation = state.withLock { state in
            defer { state = State(isDone: true) }
            return state.continuation
        }
        continuation?.resume(returning: outcome)
    }
}
