// Checks which members are still running, by connecting to their peer addresses. `tern member recover` does this before
// it drops members from the cluster. Nothing is sent, so no certificate is needed.
import KVCore
import NIOCore
import NIOPosix

extension [Member] {
    /// The members whose peer address accepts connections.
    package func answering(withinSeconds seconds: Int64) async throws -> [Member] {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        var reachable: [Member] = []
        await withTaskGroup(of: Member?.self) { tasks in
            for member in self {
                tasks.addTask {
                    do {
                        let bootstrap = ClientBootstrap(group: group).connectTimeout(.seconds(seconds))
                        let channel = try await bootstrap.connect(host: member.host, port: member.port).get()
                        channel.close(promise: nil)
                        return member
                    } catch { return nil }
                }
            }
            for await member in tasks { if let member { reachable.append(member) } }
        }
        try await group.shutdownGracefully()
        return reachable.sorted { $0.name < $1.name }
    }
}
