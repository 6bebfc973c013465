// Schedules the balancer's health probes. They are rare while no client waits, and immediate when a backend leaves a
// client without a response for `silenceMax` or has failed its last probe. Rounds do not overlap, and each probes all
// backends concurrently.
import Glibc
import NIOCore
import NIOPosix
import Synchronization

extension Balancer {
    /// Starts the first round of probes. Later calls do nothing.
    func startProbing() {
        let isFirst = state.withLock { state in
            if case .none = state.round { return !state.isStopped }
            return false
        }
        if isFirst { startRound() }
    }

    /// Schedules a check for silent backends after `silenceMax`. Called when a client starts to wait for a response.
    func scheduleSilenceCheck(since start: NIODeadline = .now()) {
        state.withLock { state in
            guard !state.isSilenceCheckScheduled, !state.isStopped, probe != nil else { return }
            state.isSilenceCheckScheduled = true
            listenGroup.next().scheduleTask(deadline: start + configuration.silenceMax) { [self] in checkSilence() }
        }
    }

    private func checkSilence() {
        let cutoffTime = NIODeadline.now() - configuration.silenceMax
        let waitStarts = state.withLock { state -> [NIODeadline] in
            state.isSilenceCheckScheduled = false
            return state.connections.values.compactMap(\.responseWait.waitingSince)
        }
        if waitStarts.contains(where: { $0 <= cutoffTime }) { startRound() }
        if !waitStarts.isEmpty { scheduleSilenceCheck(since: waitStarts.filter { $0 > cutoffTime }.min() ?? .now()) }
    }

    /// Starts a round of probes unless one is in progress. `due` is the time for which the round was scheduled.
    func startRound(due: NIODeadline? = nil) {
        let round: (backends: [Backend], limit: TimeAmount)? = state.withLock { state in
            guard !state.isStopped else { return nil }
            if let due { state.probeTimeout.record(delay: NIODeadline.now() - due) }
            switch state.round {
            case .running: return nil
            case .waiting(let next): next.cancel()
            case .none: break
            }
            state.round = .running
            return (state.table.backends, state.probeTimeout.limit)
        }
        guard let round else { return }
        Task(executorPreference: executor) { await self.runRound(round.backends, round.limit) }
    }

    /// Probes all backends, records the results, schedules the next round, and disconnects the backends that failed.
    private func runRound(_ backends: [Backend], _ limit: TimeAmount) async {
        let startedAt = NIODeadline.now()
        // The health and the response time of each backend.
        let results = await withTaskGroup(of: (Backend, (health: BackendHealth, time: TimeAmount)).self) { group in
            for backend in backends {
                group.addTask { (backend, (await self.checkHealth(backend, limit), NIODeadline.now() - startedAt)) }
            }
            return await group.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
        let healthByBackend = results.mapValues(\.health)
        // A backend that refuses connections may be finishing requests, so the table lets it keep its clients for a
        // while. A frozen one loses them sooner.
        var refusing: [Backend] = []
        for backend in backends where healthByBackend[backend]?.hasAnswered == false {
            if await isRefusingConnections(backend) { refusing.append(backend) }
        }
        closeStalledConnections(to: backends.filter { healthByBackend[$0]?.hasAnswered == true })
        let (failed, cutOff): ([Backend], [Backend]) = state.withLock { state in
            guard !state.isStopped else { return ([], []) }
            var hasWaitedLong: Bool = false
            for connection in state.connections.values where healthByBackend[connection.backend]?.hasAnswered == true {
                let since: NIODeadline = connection.responseWait.waitingSince ?? .distantFuture
                if since <= startedAt - configuration.silenceMax { hasWaitedLong = true }
                connection.responseWait.clear(before: startedAt)
            }
            state.probeTimeout.recordResponseTimes(results.values.filter(\.health.hasAnswered).map(\.time))
            for backend in refusing { state.table.refused(backend) }
            let previouslyCutOff = state.table.cutOff
            let failed = state.table.recordProbes(healthByBackend)
            // A failed probe is repeated at once, because a client may be waiting for a frozen master.
            var interval = state.table.isSettled ? configuration.idleProbeInterval : configuration.probeInterval
            // A backend that leaves a client waiting may not have noticed yet that it is cut off.
            if hasWaitedLong { interval = min(interval, configuration.silenceMax) }
            if state.table.hasStrandedClients { interval = min(interval, configuration.urgentProbeInterval) }
            let pause: TimeAmount = state.table.hasSuspectBackend ? .milliseconds(1) : interval
            let due = NIODeadline.now() + pause
            state.round = .waiting(listenGroup.next().scheduleTask(deadline: due) { [self] in startRound(due: due) })
            let cutOff = state.table.cutOff
            // Reports newly cut-off backends only if another backend is healthy. During an election, or without a
            // majority, all masters say that they are cut off.
            return (
                failed,
                healthByBackend.values.contains(.healthy) ? cutOff.filter { !previouslyCutOff.contains($0) } : []
            )
        }
        logCutOff(cutOff)
        disconnectFailed(failed)
    }

    private func closeStalledConnections(to answering: [Backend]) {
        let cutoff: NIODeadline = .now() - configuration.stalledConnectionMax
        let stalled: [Connection] = state.withLock { state in
            let returned: [Backend] = answering.filter { state.table.state(of: $0) == .failed }
            guard !returned.isEmpty else { return [] }
            return state.connections.values.filter {
                returned.contains($0.backend) && ($0.responseWait.waitingSince ?? .distantFuture) <= cutoff
            }
        }
        for connection in stalled
        where !streams(connection.backend).contains(connection.channel.localAddress?.port ?? 0) {
            Self.reset(connection.channel)
        }
    }

    private func checkHealth(_ backend: Backend, _ limit: TimeAmount) async -> BackendHealth {
        if let probe { await probe(backend, limit) } else { await probeByConnecting(backend) }
    }

    private func probeByConnecting(_ backend: Backend) async -> BackendHealth {
        do {
            try await connect(backend, within: configuration.connectTimeout)
            return .healthy
        } catch {
            return .failed
        }
    }

    /// Whether the backend's machine refuses a TCP connection, which means that the server is stopping or has ended.
    private func isRefusingConnections(_ backend: Backend) async -> Bool {
        do {
            try await connect(backend, within: Self.refusalTimeout)
            return false
        } catch {
            return Self.isRefusal(error)
        }
    }

    /// The time to wait for a refused connection, which takes only one round trip.
    private static var refusalTimeout: TimeAmount { .milliseconds(50) }

    static func isRefusal(_ error: any Error) -> Bool {
        let causes = (error as? NIOConnectionError)?.connectionErrors.map(\.error) ?? [error]
        return causes.contains { ($0 as? IOError)?.errnoCode == ECONNREFUSED }
    }

    private func connect(_ backend: Backend, within timeout: TimeAmount) async throws {
        let loop = connectGroup.next()
        let channel = try await loop.flatSubmit {
            ClientBootstrap(group: loop).connectTimeout(timeout).connect(host: backend.host, port: backend.port)
        }.get()
        channel.close(promise: nil)
    }
}
