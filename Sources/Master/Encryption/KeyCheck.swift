// Checks that this master has the encryption keys of all stored values. If a key is missing, the master serves nothing
// and reports why. It keeps checking, because its state may only be outdated: the others may have re-encrypted the
// values while it was down. The only master of a cluster exits instead.
import Identity
import KVReplica
import Logging
import Objects
import Synchronization

package final class KeyCheck: Sendable {
    private static let periodMilliseconds = 1000
    private let currentProblem = Mutex<String?>(nil)

    package init() {}

    /// The reason why this master refuses to serve; nil if it has all keys.
    package var problem: String? { currentProblem.withLock { $0 } }

    /// Starts checking that this master has the keys of the stored values. With `acceptsUnreadable`, a missing key only
    /// causes a warning.
    package func start(
        _ replica: Replica, _ encryption: ValueEncryption?, acceptsUnreadable: Bool, _ logger: Logger
    ) throws(MasterError) {
        let check = { @Sendable () throws(MasterError) in
            do throws(MasterError) {
                try ValueEncryption.requireKeys(replica.view(), encryption?.store.keys, encryption?.file)
                // While no value is encrypted, only the record shows that the next Secret must be.
                if encryption == nil, KeyAgreement.hadKeys(replica.configuration.name, replica.view()) {
                    throw MasterError(
                        "encryption is on, and this master has lost its configuration: copy it from another master or "
                            + "from the backup, or run 'tern encryption enable', then restart this master")
                }
            } catch {
                guard acceptsUnreadable else { throw error }
                logger.warning("\(error)")
            }
        }
        if replica.hasJoined {
            do throws(MasterError) { return try check() } catch {
                let status = replica.status
                let hasOtherVoters = status.members.contains {
                    $0.id != status.id && $0.role == .voter && !$0.isWitness
                }
                guard hasOtherVoters else { throw error }
                report(error, logger)
            }
        }
        // Check again periodically, until this master has joined and has all keys.
        Task { [weak self] in
            while let self {
                if replica.hasJoined {
                    do throws(MasterError) {
                        try check()
                        if problem != nil { logger.notice("this master has the keys of all stored values now") }
                        return currentProblem.withLock { $0 = nil }
                    } catch { report(error, logger) }
                    await Self.transferLeadership(replica, logger)
                }
                do { try await Task.sleep(for: .milliseconds(Self.periodMilliseconds)) } catch { return }
            }
        }
    }

    private func report(_ error: MasterError, _ logger: Logger) {
        if problem == nil { logger.critical("\(error)") }
        currentProblem.withLock { $0 = "\(error)" }
    }

    /// Transfers leadership, because a leader's controllers must be able to read values.
    private static func transferLeadership(_ replica: Replica, _ logger: Logger) async {
        guard replica.status.role == .leader else { return }
        do { try await replica.transferLeadership(to: nil) } catch {
            logger.debug("leadership was not handed over: \(error)")
        }
    }
}
