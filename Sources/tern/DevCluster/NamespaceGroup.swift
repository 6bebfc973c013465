// Creates an event loop in the network namespace of a development cluster's switch. Only the loop's own thread enters
// the namespace, so the caller's thread stays in its own.
import CLinux
import NIOCore
import NIOPosix
import Program

extension Layout {
    /// An event loop that reaches the hosts by their own addresses. On loopback that is `machineGroup`.
    func switchGroup(or machineGroup: MultiThreadedEventLoopGroup = .singleton) throws -> MultiThreadedEventLoopGroup {
        if isOnLoopback { return machineGroup }
        let path: String = namespacePath(switchNamespace)
        let group: MultiThreadedEventLoopGroup = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let status = try group.next().submit { tern_enter_network_namespace(path) }.wait()
        guard status == 0 else { throw CommandFailure("\(path) cannot be entered") }
        return group
    }
}
