// Tries the way to each master's API port. The balancer asks all masters anyway, so this only connects to those that it
// has given up. A master that is merely slow passes, because its kernel completes the handshake.
import Glibc
import Health
import NIOCore
import NIOPosix
import NetBalancer

package struct MasterPaths: Sendable {
    /// The masters that the node proxy's balancer has given up.
    let failed: @Sendable () -> [Backend]
    /// The cluster's masters. The balancer also keeps those from the flags, which may have left the cluster.
    let members: @Sendable () -> [Backend]
    package let group: any EventLoopGroup
    package let board: TrialBoard

    package init(
        failed: @escaping @Sendable () -> [Backend], members: @escaping @Sendable () -> [Backend],
        group: any EventLoopGroup, board: TrialBoard
    ) {
        self.failed = failed
        self.members = members
        self.group = group
        self.board = board
    }

    /// Runs until the task is cancelled.
    package func run() async {
        var streaks: [Backend: TrialStreak] = [:]
        while true {
            let began = ContinuousClock.now
            var suspects = failed()
            if !suspects.isEmpty { suspects = members().filter(suspects.contains) }
            let misses = await misses(of: suspects)
            for master in Set(streaks.keys).union(misses.keys) {
                streaks[master, default: TrialStreak()].record(misses[master])
            }
            board.record(.masters, TrialStreak.outcome(of: Array(streaks.values)))
            streaks = streaks.filter { $0.value.outcome != .passed }
            let interval: Duration = .seconds(streaks.values.contains(where: \.isWavering) ? 1 : 2)
            do { try await Task.sleep(until: began + interval) } catch { return }
        }
    }

    private func misses(of masters: [Backend]) async -> [Backend: TrialMiss] {
        if masters.isEmpty { return [:] }
        return await withTaskGroup(of: (Backend, TrialMiss?).self) { tasks in
            for master in masters { tasks.addTask { (master, await miss(of: master)) } }
            var misses: [Backend: TrialMiss] = [:]
            for await (master, miss) in tasks { misses[master] = miss }
            return misses
        }
    }

    private func miss(of master: Backend) async -> TrialMiss? {
        do {
            let bootstrap = ClientBootstrap(group: group).connectTimeout(.seconds(1))
            try await bootstrap.connect(host: master.host, port: master.port).get().close(promise: nil)
            return nil
        } catch {
            return TrialMiss("\(NodeTrial.missedMaster)\(master): \(Self.cause(error))")
        }
    }

    private static func cause(_ error: any Error) -> String {
        guard let failure = error as? NIOConnectionError else { return "no answer" }
        guard let first = failure.connectionErrors.first?.error else { return "its name has no address" }
        return (first as? IOError).map { String(cString: strerror($0.errnoCode)).lowercased() } ?? "no answer"
    }
}
