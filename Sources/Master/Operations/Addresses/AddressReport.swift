// `tern address` writes this report to a file each second, and the master reads from it whether this machine could
// take the shared address. Times are monotonic milliseconds. No I/O.
import API
import Health

package struct AddressReport: Hashable, Sendable {
    package static let intervalMilliseconds: Int = 1000
    /// A service that has not written the file for so long has ended or hangs.
    package static let ageMillisecondsMax: Int = 10_000

    package let address: IPAddress
    package let time: Int
    /// Why the service could not hold the address.
    package let problem: String?

    package init(_ address: IPAddress, time: Int, problem: String?) {
        (self.address, self.time, self.problem) = (address, time, problem)
    }

    /// The file is in the runtime directory of `tern-address`, which lies beside the master's.
    package static func path(beside directory: String) -> String { "\(directory)/../tern-address/report" }

    package init?(text: String) {
        let words: [Substring] = text.split(separator: " ", maxSplits: 2)
        guard words.count >= 2, let address = IPAddress(words[0]), let time = Int(words[1]), time >= 0 else {
            return nil
        }
        self.init(address, time: time, problem: words.count > 2 ? String(words[2]) : nil)
    }

    package var text: String { "\(address) \(time) \(problem ?? "")" }

    /// Judges the latest report for an address that the master has offered since `offeredAt`.
    package static func outcome(of report: Self?, for address: IPAddress, offeredAt: Int, now: Int) -> TrialOutcome {
        if let report, report.address == address, now - report.time < ageMillisecondsMax {
            return report.problem.map { .failed($0) } ?? .passed
        }
        return now - offeredAt < ageMillisecondsMax ? .unknown : .failed("the service tern-address does not run")
    }
}
