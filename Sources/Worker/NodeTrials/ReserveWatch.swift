// Measures the reserves of a worker that no pressure condition covers, so that the verdict shows them before they run
// out. A measurement that fails changes nothing.
import API
import Health
import Logging
import NetPKI
import NodeSetup
import System

/// Blocks, and is not thread-safe.
package struct ReserveWatch {
    /// The lifetimes of certificates are measured only in one of so many rounds, unless they are low.
    private static let slowRounds: Int = 15

    private let files: NodeFiles
    private let settingsFolder: String
    private let logger: Logger
    private var rounds: Int = 0
    private var ledger = ReserveLedger()
    /// The log has the failure of these reserves' last measurement.
    private var unmeasured: Set<Reserve> = []
    private var limits: ProcessLimits?

    package init(files: NodeFiles, settingsFolder: String = "/proc/sys", logger: Logger) {
        (self.files, self.settingsFolder, self.logger) = (files, settingsFolder, logger)
    }

    package mutating func round() -> TrialOutcome {
        defer { rounds = (rounds + 1) % Self.slowRounds }
        let lifetimes: [Reserve] = [.certificate, .servingCertificate].filter { rounds == 0 || ledger.isLow($0) }
        for reserve in lifetimes + [.connections, .descriptors, .processes] {
            do {
                if let level = try measure(reserve) { ledger.record(reserve, level) }
                unmeasured.remove(reserve)
            } catch {
                if unmeasured.insert(reserve).inserted {
                    logger.warning("cannot measure \(reserve.names.phrase): \(error)")
                }
            }
        }
        return ledger.outcome
    }

    private mutating func measure(_ reserve: Reserve) throws -> ReserveLedger.Level? {
        switch reserve {
        case .certificate: return try lifetime(files.certificate)
        case .servingCertificate:
            return try lifetime(files.hasDualPurposeCertificate ? files.certificate : files.servingCertificate)
        case .connections:
            func setting(_ name: String) -> Int? {
                KernelSetting("net/netfilter/nf_conntrack_\(name)", in: settingsFolder).value
            }
            guard let used = setting("count"), let total = setting("max") else { return nil }
            return ReserveLedger.Level(used: used, of: total, "\(total) entries")
        case .descriptors, .processes:
            let limits: ProcessLimits = try limits ?? ProcessLimits()
            self.limits = limits
            return reserve == .descriptors ? try limits.descriptors : try limits.processes
        case .inodes, .nodePorts, .serviceAddresses, .balancerAddresses: return nil
        }
    }

    private func lifetime(_ path: String) throws -> ReserveLedger.Level {
        let certificate = try ClientCertificate(pem: try PrivateFile.read(path))
        return ReserveLedger.Level(
            used: Int(Int64(Timestamp.nowSeconds()) - certificate.notBefore),
            of: Int(certificate.notAfter - certificate.notBefore),
            "until \(Timestamp.text(Double(certificate.notAfter)))")
    }
}
