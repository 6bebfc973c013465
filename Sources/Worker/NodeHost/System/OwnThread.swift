// Starts a thread for work that may block for long, so that it holds none of the threads that run tasks.
import CLinux

package enum OwnThread {
    private final class Work {
        let body: () -> Void
        init(_ body: @escaping () -> Void) { self.body = body }
    }

    /// Returns 0, or the error number if no thread could be started. Then `body` does not run.
    package static func start(_ body: @escaping () -> Void) -> Int32 {
        let work = Unmanaged.passRetained(Work(body))
        let code = tern_start_thread(
            { raw in if let raw { Unmanaged<Work>.fromOpaque(raw).takeRetainedValue().body() } }, work.toOpaque())
        if code != 0 { work.release() }
        return code
    }
}
