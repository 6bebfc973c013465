// Keeps the file of `AddressOffer` current while the cluster has a shared address. systemd starts `tern address` when
// the file appears.
import API
import KVReplica
import Logging
import NIOCore
import Operations
import Synchronization
import System

final class AddressOfferer: Sendable {
    private struct State {
        var timer: RepeatedTask?
        var isOffered: Bool = false
        var lastError: String?
    }

    private let path: String?
    private let logger: Logger
    private let state: Mutex<State> = Mutex(State())

    init(directory: String?, _ logger: Logger) {
        path = directory.map { "\($0)/\(AddressOffer.file)" }
        self.logger = logger
    }

    /// The timer is on a thread that serves the API, so the offer ends if that one hangs.
    func start(_ replica: Replica, _ serving: ServingCertificate, _ keys: KeyCheck, on eventLoop: any EventLoop) {
        guard path != nil else { return }
        state.withLock { state in
            state.timer = eventLoop.scheduleRepeatedTask(initialDelay: .zero, delay: .milliseconds(200)) { [self] _ in
                let offer: AddressOffer? = serving.names.sharedAddress.map { address in
                    let hasLeader: Bool = replica.leaderlessSince.map { .now - $0 < .seconds(1) } ?? true
                    let serves: Bool = hasLeader && replica.hasJoined && !replica.isTrailing && keys.problem == nil
                    return AddressOffer(address, end: serves ? monotonicMilliseconds() + AddressOffer.milliseconds : 0)
                }
                self.state.withLock { if $0.timer != nil { publish(offer, &$0) } }
            }
        }
    }

    /// Returns when another master has had the time to take the address.
    func withdraw() async {
        let wasOffered: Bool = state.withLock { state in
            state.timer.take()?.cancel()
            defer { publish(nil, &state) }
            return state.isOffered
        }
        do { if wasOffered { try await Task.sleep(for: .milliseconds(150)) } } catch { return }
    }

    private func publish(_ offer: AddressOffer?, _ state: inout State) {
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
