// Keeps the file of `AddressOffer` current while the cluster has a shared address. systemd starts `tern address` when
// the file appears. Its report shows whether this machine could take the address.
import API
import APIServer
import Encryption
import Health
import KVReplica
import Logging
import NIOCore
import Objects
import Operations
import Polling
import Serving
import Synchronization
import System

package final class AddressOfferer: Sendable {
    private struct State {
        /// Empty while the cluster has no shared address.
        var timers: [RepeatedTask] = []
        var isWithdrawn: Bool = false
        var pulses: ThreadPulses = ThreadPulses(threads: 0, now: 0)
        var nextOffer: Int = 0
        var isOffered: Bool = false
        var lastError: String?
        /// The address of the latest offer, and when it was first offered.
        var first: (address: IPAddress, time: Int)?
    }

    private let path: String?
    private let reportPath: String?
    private let logger: Logger
    private let state: Mutex<State> = Mutex(State())

    package init(directory: String?, _ logger: Logger) {
        path = directory.map { "\($0)/\(AddressOffer.file)" }
        reportPath = directory.map { AddressReport.path(beside: $0) }
        self.logger = logger
    }

    /// Any thread that serves the API renews the offer, so one long request does not move the address. The offer ends
    /// when all of them stand still, or when one of them hangs.
    package func start(
        _ replica: Replica, _ serving: ServingCertificate, _ keys: KeyCheck, on group: any EventLoopGroup
    ) {
        guard path != nil else { return }
        serving.onChange { [self] in updateTimers(replica, serving, keys, on: group) }
        updateTimers(replica, serving, keys, on: group)
    }

    private func updateTimers(
        _ replica: Replica, _ serving: ServingCertificate, _ keys: KeyCheck, on group: any EventLoopGroup
    ) {
        let loops: [any EventLoop] = Array(group.makeIterator())
        state.withLock { state in
            guard serving.names.sharedAddress != nil, !state.isWithdrawn else { return endOffer(&state) }
            guard state.timers.isEmpty else { return }
            state.pulses = ThreadPulses(threads: loops.count, now: monotonicMilliseconds())
            state.timers = loops.enumerated().map { thread, loop in
                loop.scheduleRepeatedTask(initialDelay: .zero, delay: .milliseconds(200)) { [self] _ in
                    renew(on: thread, replica, serving, keys)
                }
            }
        }
    }

    private func renew(on thread: Int, _ replica: Replica, _ serving: ServingCertificate, _ keys: KeyCheck) {
        let now: Int = monotonicMilliseconds()
        let (isDue, hangs): (Bool, Bool) = state.withLock { state in
            state.pulses.note(thread: thread, now: now)
            let isDue: Bool = now >= state.nextOffer
            if isDue { state.nextOffer = now + 150 }
            return (isDue, state.pulses.hasHangingThread(now: now))
        }
        guard isDue else { return }
        let offer: AddressOffer? = serving.names.sharedAddress.map { address in
            let serves: Bool = !hangs && replica.outage == nil && replica.hasJoined && keys.problem == nil
            return AddressOffer(address, end: serves ? now + Int(FailoverTimes.Address.offer) : 0)
        }
        state.withLock { if !$0.timers.isEmpty { publish(offer, &$0) } }
    }

    /// Returns when another master has had the time to take the address.
    package func withdraw() async {
        let wasOffered: Bool = state.withLock { state in
            state.isWithdrawn = true
            defer { endOffer(&state) }
            return state.isOffered
        }
        do { if wasOffered { try await Task.sleep(for: .milliseconds(150)) } } catch { return }
    }

    /// Whether this master could take the address now.
    package func outcome(for address: IPAddress) -> TrialOutcome {
        guard let reportPath else { return .failed("this master does not run as the systemd service tern-master") }
        let (first, lastError) = state.withLock { ($0.first, $0.lastError) }
        if lastError != nil { return .failed("this master cannot write its offer to its runtime directory") }
        guard let first, first.address == address else { return .unknown }
        let now: Int = monotonicMilliseconds()
        var report: AddressReport?
        do throws(FileError) { report = AddressReport(text: try Files.text(reportPath, limit: 4096)) } catch {
            if !error.isMissing { return .failed("\(error)") }
        }
        return AddressReport.outcome(of: report, for: address, offeredAt: first.time, now: now)
    }

    private func endOffer(_ state: inout State) {
        for timer in state.timers { timer.cancel() }
        state.timers = []
        publish(nil, &state)
    }

    private func publish(_ offer: AddressOffer?, _ state: inout State) {
        if offer?.address != state.first?.address { state.first = offer.map { ($0.address, monotonicMilliseconds()) } }
        guard let path, offer != nil || state.isOffered else { return }
        do {
            if let offer { try Files.write(offer.text, to: path) } else { try Files.remove(path) }
            (state.isOffered, state.lastError) = (offer != nil, nil)
        } catch {
            if state.lastError == nil { logger.error("this master cannot offer to hold the API's address: \(error)") }
            state.lastError = "\(error)"
        }
    }
}
