// One fault of a drill, with what clients saw and the verdict. No I/O.
import API
import ChaosCore

package struct DrillStep: Sendable {
    static let titleWidthMin: Int = 28

    package var strike: Strike
    package var failedCalls: Int = 0
    /// Requests of pods to the Service; nil if the pods cannot be asked.
    package var failedRequests: Int?
    package var wrongValues: Int = 0
    /// Why the cluster was not whole again in time.
    package var unhealed: String?
    /// nil if the cluster has no shared address.
    package var address: AddressEffect?
    /// One for each probe of the user's application.
    package var outages: [Outage] = []
    /// The lines of `tern doctor --what-if` on the struck machines, from before the fault. Only a failed step shows them.
    package var forecast: [String] = []
    private let pauseMax: Int
    private let outageMax: Int

    package init(_ strike: Strike, pauseMax: Int, outageMax: Int = 0) {
        (self.strike, self.pauseMax, self.outageMax) = (strike, pauseMax, outageMax)
    }

    /// Whether a further fault could do harm.
    package var endsDrill: Bool { wrongValues > 0 || unhealed != nil || !outages.allSatisfy(\.hasEnded) }

    /// Clients repeat a failed call of the API, so only the pause counts. Pods on a worker that is cut off must fail.
    package var faults: [String] {
        var faults: [String] = unhealed.map { [$0] } ?? []
        if wrongValues > 0 { faults.append("writes were lost or doubled") }
        if strike.gap ?? .max > pauseMax { faults.append("writes paused for more than \(pauseMax) ms") }
        if failedRequests == nil { faults.append("a pod of the canary reports no new answers") }
        if failedRequests ?? 0 > 0, !strike.touchesWorkers { faults.append("requests to the Service failed") }
        for outage in outages where !outage.hasEnded || outage.milliseconds > outageMax {
            let verdict = outage.hasEnded ? "failed for more than \(outageMax) ms" : "did not pass again"
            faults.append("'\(outage.probe)' \(verdict)" + (outage.lastFailure.map { ": \($0)" } ?? ""))
        }
        guard let address else { return faults }
        if address.pause ?? .max > pauseMax {
            faults.append("the virtual IP did not answer for more than \(pauseMax) ms")
        }
        if address.mustMove, address.holders.isSubset(of: strike.hosts) {
            faults.append("no other master took the virtual IP; on each of them: systemctl status tern-address")
        }
        return faults
    }

    static func headings(hasAddress: Bool, hasProbes: Bool) -> [String] {
        ["FAULT", "WRITES PAUSED", "FAILED: API", "SERVICE", "LOST OR DOUBLED"] + (hasAddress ? ["ADDRESS PAUSED"] : [])
            + (hasProbes ? ["YOUR OUTAGE"] : []) + ["RESULT"]
    }

    var cells: [String] {
        let measured: [String] = [
            strike.title, strike.gap.map { "\($0) ms" } ?? "no write", "\(failedCalls)",
            failedRequests.map { "\($0)" } ?? "?", "\(wrongValues)"
        ]
        let shared: [String] = address.map { [$0.pause.map { "\($0) ms" } ?? "no answer"] } ?? []
        let own: [String] = outages.map(\.milliseconds).max().map { ["\($0) ms"] } ?? []
        let reasons: [String] = faults + forecast.map { $0.split(separator: " ").joined(separator: " ") }
        return measured + shared + own + [faults.isEmpty ? "passed" : "FAILED: " + reasons.joined(separator: "; ")]
    }

    package static func heading(hasAddress: Bool, hasProbes: Bool, width: Int) -> String {
        columns(headings(hasAddress: hasAddress, hasProbes: hasProbes), widths: [width] + widths)
    }

    /// `width` is that of the first column.
    package func line(width: Int) -> String { Self.columns(cells, widths: [width] + Self.widths) }

    package var tree: JSON {
        func number(_ value: Int?) -> JSON { value.map { .int(Int64($0)) } ?? .null }
        var tree: JSON = [
            "fault": .string(strike.name),
            "machine": .string((strike.namedHosts ?? strike.hosts).joined(separator: " ")),
            "pauseMilliseconds": number(strike.gap),
            "failedAPIRequests": number(failedCalls), "failedServiceRequests": number(failedRequests),
            "lostOrDoubled": number(wrongValues), "passed": .bool(faults.isEmpty),
            "reasons": .array(faults.map { .string($0) })
        ]
        if let address {
            tree["addressPauseMilliseconds"] = number(address.pause)
            tree["addressHolders"] = .array(address.holders.sorted().map { .string($0) })
        }
        if !faults.isEmpty, !forecast.isEmpty { tree["whatIf"] = .array(forecast.map { .string($0) }) }
        if !outages.isEmpty { tree["outages"] = .array(outages.map(Self.tree)) }
        return tree
    }

    private static func tree(of outage: Outage) -> JSON {
        [
            "probe": .string(outage.probe), "milliseconds": .int(Int64(outage.milliseconds)),
            "failedAttempts": .int(Int64(outage.failedAttempts)), "ended": .bool(outage.hasEnded)
        ]
    }

    var testCase: JUnitReport.Case {
        let width: Int = max(Self.titleWidthMin, strike.title.count)
        return JUnitReport.Case(
            name: strike.name, milliseconds: (strike.healed ?? strike.ended ?? strike.began) - strike.began,
            failures: faults,
            output: Self.heading(hasAddress: address != nil, hasProbes: !outages.isEmpty, width: width) + "\n"
                + line(width: width))
    }

    private static let widths: [Int] = [13, 11, 7, 15, 14, 14]

    static func columns(_ cells: [String], widths: [Int]) -> String {
        let padded: [String] = zip(cells.dropLast(), widths).map {
            $0 + String(repeating: " ", count: max(0, $1 - $0.count))
        }
        return (padded + cells.suffix(1)).joined(separator: "  ")
    }
}
