// The two ways to an API server: from a master's own loops, and over the network from kubelets, users and the volume
// driver.
import API
import APIServer
import LeaderWork
import Objects
import Raft

/// From the loops of a master to its own API server.
struct InnerRoute: Route {
    let master: MasterProcess
    let fence: Term?

    func send(_ request: Request) async -> Reply {
        master.world.loopSends(request)
        let reply = await master.serve(request, as: .loopback, fence: fence)
        if request.isWrite, request.resource != .leases, request.resource != .events { master.loopWrote() }
        return reply
    }

    func watch(_ request: Request) async throws(StatusError) -> WatchStream {
        try await master.server.client().watch(request.resource, namespace: request.namespace, request.listing)
    }

    func passage(of resource: GroupVersionResource, wasHeld: Bool) -> Passage {
        if master.lagging.contains(resource) { return .held }
        return wasHeld && timeline.chance.happens(percent: 25) ? .expired : .open
    }

    func delivered(_ resource: GroupVersionResource, revision: String) { master.delivered[resource] = revision }
}

/// From another machine to one master, and to the next one after a failure.
final class NetworkRoute: Route, @unchecked Sendable {
    private static let lost = Status.timeout("the connection to the server was lost")
    /// A client waits so long for an answer that does not come.
    private static let patience: ClosedRange<Milliseconds> = 200...2000

    /// False while the client's machine is cut off or its process is dead.
    var isConnected: () -> Bool = { true }
    private let world: World
    private let user: UserInfo
    private var chosen: Int

    init(_ world: World, user: UserInfo = .loopback) {
        (self.world, self.user) = (world, user)
        chosen = timeline.chance.index(below: world.masters.count)
    }

    private var master: MasterProcess { world.masters[chosen] }

    private func fail(_ error: StatusError, at failed: MasterProcess) -> StatusError {
        if failed === master { chosen = (chosen + 1) % world.masters.count }
        return error
    }

    func send(_ request: Request) async -> Reply {
        await pause(0...2)
        let master = master
        let fate = world.isLossy ? timeline.chance.index(below: 8) : 7
        if !isConnected() || fate < 2 {
            // The request may still arrive after its client has given up.
            if isConnected() && fate == 0 { Task { await self.deliverLate(request, to: master) } }
            await pause(Self.patience)
            return .failure(fail(Self.lost, at: master))
        }
        let reply = await master.serve(request, as: user, fence: nil)
        guard isConnected(), fate != 2, !master.store.isStopped else {
            await pause(master.store.isStopped ? 1...5 : Self.patience)
            return .failure(fail(Self.lost, at: master))
        }
        return reply.mapError { $0.code >= 503 ? fail($0, at: master) : $0 }
    }

    func sendHeartbeat(of node: String) async throws(StatusError) {
        await pause(0...2)
        let master: MasterProcess = master
        let fate: Int = world.isLossy ? timeline.chance.index(below: 8) : 7
        let unavailable: StatusError = Status.failure("ServiceUnavailable", "no leader has answered", code: 503)
        if isConnected(), fate >= 2 {
            guard !master.store.isStopped, await master.receiveHeartbeat(of: node) == .heard else {
                throw fail(unavailable, at: master)
            }
            if isConnected(), fate != 2 { return }
        }
        await pause(Self.patience)
        throw fail(Self.lost, at: master)
    }

    private func deliverLate(_ request: Request, to master: MasterProcess) async {
        await pause(500...4000)
        _ = await master.serve(request, as: user, fence: nil)
    }

    func watch(_ request: Request) async throws(StatusError) -> WatchStream {
        let master = master
        guard isConnected(), master.store.isReachable else { throw fail(Self.lost, at: master) }
        return try await master.server.client(as: user).watch(
            request.resource, namespace: request.namespace, request.listing)
    }

    func passage(of resource: GroupVersionResource, wasHeld: Bool) -> Passage { isConnected() ? .open : .broken }

    func delivered(_ resource: GroupVersionResource, revision: String) {}
}
