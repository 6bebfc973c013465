// Pings the other machines as `PeerSilence` decides. It tells the node proxy which of them are silent, so that Services
// avoid their pods without a master, and it tells the leader, which can then replace these pods early.
import API
import Glibc
import KernelNetwork
import Logging
import NodeSetup
import NodeTrials
import Polling
import ServiceRules
import Synchronization
import System

package struct MachineWatch: Sendable {
    private struct State {
        let pinger: Pinger = Pinger()
        var silence: PeerSilence
        var connections: [String: [PathAttempt]] = [:]
        var lastPause: Int64 = 0
        var failure: LastingFailure = LastingFailure()
    }

    /// What the masters have told this worker.
    private final class Leader: Sendable {
        /// Whether a leader has answered a report since the last round.
        let hasAnswered: Atomic<Bool> = Atomic(false)
        let times: Mutex<FailoverTimes> = Mutex(FailoverTimes())
    }

    private let leader: Leader = Leader()
    private let network: NetworkAgent
    private let proxy: NodeProxyLink
    private let logger: Logger
    private let report: @Sendable ([String: Int64]) async throws(StatusError) -> Void

    /// `report` gives the leader the milliseconds of some nodes' silences.
    package init(
        _ network: NetworkAgent, _ proxy: NodeProxyLink, logger: Logger,
        report: @escaping @Sendable ([String: Int64]) async throws(StatusError) -> Void
    ) { (self.network, self.proxy, self.logger, self.report) = (network, proxy, logger, report) }

    /// Uses the times that follow from the masters' flags, from the next round on.
    package func follow(_ times: FailoverTimes) { leader.times.withLock { $0 = times } }

    /// Runs until the task is cancelled.
    package func run() async throws {
        await network.learnNodes()
        let (silences, sink) = AsyncStream.makeStream(of: [String: Int64].self, bufferingPolicy: .bufferingNewest(1))
        async let reporter: Void = keepReporting(silences)
        try await Repeater.run {
            State(silence: PeerSilence(silent: proxy.orders.suspicion(at: Int64(monotonicMilliseconds())).avoided))
        } step: { state in
            let pause: Duration = round(&state)
            if !state.silence.reported.isEmpty || state.silence.awaitsLeader { sink.yield(state.silence.reported) }
            return pause
        }
        await reporter
    }

    private func round(_ state: inout State) -> Duration {
        let (peers, before): ([WatchedPeer], Set<String>) = (network.watchedPeers, state.silence.silent)
        PathAttempt.wait(for: state.connections.values.joined().map { [$0] }, limit: .zero)
        let connected = state.connections.filter { _, attempts in
            attempts.contains { [.answered([]), .failed(errno: ECONNREFUSED)].contains($0.ending) }
        }
        state.silence.times = leader.times.withLock { $0 }
        state.silence.pass(
            state.lastPause, peers, answers: state.pinger.answers(), connected: Set(connected.keys),
            hasLeader: leader.hasAnswered.exchange(false, ordering: .relaxed))
        state.connections = state.connections.filter { name, _ in
            connected[name] == nil && peers.contains { $0.name == name }
        }
        let round: PeerSilence.Round = state.silence.round(peers)
        for peer in round.connections {
            let trial: [PathAttempt] = peer.trialPod.map { [PathAttempt(to: $0, port: TrialPod.port)] } ?? []
            state.connections[peer.name] = trial + [PathAttempt(to: peer.addresses[0], port: peer.kubeletPort)]
        }
        for address in round.pings {
            do { try state.pinger.ping(address) } catch {
                if state.failure.isNew(error) { logger.error("cannot ping other nodes: \(error)") }
            }
        }
        tell(state.silence.silent, returned: state.silence.returned, before: before)
        state.lastPause = round.pauseMilliseconds
        return .milliseconds(round.pauseMilliseconds)
    }

    private func tell(_ silent: Set<String>, returned: Set<String>, before: Set<String>) {
        for name in silent.subtracting(before).sorted() {
            logger.notice("the machine of node \(name) does not answer, so Services avoid its pods")
        }
        for name in before.subtracting(silent).sorted() { logger.notice("Services use the pods of node \(name) again") }
        // Whole seconds keep the file from changing in each round.
        let until: Int64 =
            silent.isEmpty ? 0 : Int64(monotonicMilliseconds()) / 1000 * 1000 + FailoverTimes.Ping.avoidance
        proxy.order { $0.silence = NodeProxyOrders.Silence(nodes: silent, returned: returned, until: until) }
    }

    /// A report does not wait for the one before it, which may be on its way to the dead machine.
    private func keepReporting(_ silences: AsyncStream<[String: Int64]>) async {
        await withDiscardingTaskGroup { tasks in
            for await silence in silences {
                tasks.addTask {
                    do throws(StatusError) { try await report(silence) } catch {
                        logger.debug("the leader has not heard of the silent nodes", metadata: ["error": "\(error)"])
                        // A master in safe mode takes no report, which says nothing against its leader.
                        guard [403, 404].contains(error.code) else { return }
                    }
                    leader.hasAnswered.store(true, ordering: .relaxed)
                }
                do { try await Task.sleep(for: .milliseconds(FailoverTimes.Ping.reportInterval)) } catch { return }
            }
        }
    }
}
