// Creates event loops in another network namespace. New threads inherit the namespace of their creator, so a helper
// thread enters the namespace and creates them. The caller's thread stays in its own namespace.
import CLinux
import Glibc
import NIOPosix

enum NamespaceGroup {
    private final class Request {
        let path: String
        var group: MultiThreadedEventLoopGroup?
        init(_ path: String) { self.path = path }
    }

    /// Creates one event loop in the network namespace at `path`; nil if the namespace cannot be entered.
    static func make(_ path: String) -> MultiThreadedEventLoopGroup? {
        let request = Request(path)
        var thread = pthread_t()
        let code = pthread_create(
            &thread, nil,
            { raw in
                guard let raw else { return nil }
                let request = Unmanaged<Request>.fromOpaque(raw).takeUnretainedValue()
                if tern_enter_network_namespace(request.path) == 0 {
                    request.group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
                }
                return nil
            }, Unmanaged.passUnretained(request).toOpaque())
        guard code == 0 else { return nil }
        pthread_join(thread, nil)
        return request.group
    }
}
