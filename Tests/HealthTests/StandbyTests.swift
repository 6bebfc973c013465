// The decisions behind a master's trials, and the list of masters in the Service `kubernetes`.
import API
import Health
import Operations
import Testing

@Suite struct ServingMastersTests {
    /// The list after each probe of `b`, while `a` is ready.
    private func lists(from listed: [String], _ probes: [ServingMasters.Probe]) -> [String] {
        var masters = ServingMasters(listed: listed)
        return probes.map {
            masters.record(["a": .ready, "b": $0])
            return masters.addresses.joined()
        }
    }

    @Test func `a master that is gone leaves at once, and returns as soon as it is ready`() {
        #expect(lists(from: ["a", "b"], [.gone, .unready, .ready]) == ["a", "a", "ab"])
    }

    @Test func `a busy master stays while it answers now and then`() {
        let probes: [ServingMasters.Probe] = [.unready, .unready, .ready, .unready, .unready, .ready]
        #expect(Set(lists(from: ["a", "b"], probes)) == ["ab"])
    }

    @Test func `a master whose API fails leaves, and returns only after five good probes in a row`() {
        let probes: [ServingMasters.Probe] = [.unready, .unready, .unready, .ready, .unready]
        let expected: [String] = ["ab", "ab"] + Array(repeating: "a", count: 7) + ["ab"]
        #expect(lists(from: ["a", "b"], probes + Array(repeating: .ready, count: 5)) == expected)
    }

    @Test func `a new leader lists no master that was left out, and none that is no member`() {
        #expect(lists(from: ["a", "c"], [.unready]) == ["a"])
    }

    @Test func `the list is never empty, and stays the same while no master answers`() {
        var masters = ServingMasters(listed: ["a", "b"])
        for _ in 0..<10 {
            masters.record(["a": .unready, "b": .unready, "c": .gone])
            #expect(masters.addresses == ["a", "b"])
        }
        masters.record(["a": .unready, "b": .ready, "c": .gone])
        #expect(masters.addresses == ["b"])
        masters.record(["c": .gone])
        #expect(masters.addresses == ["c"])
    }
}

@Suite struct SharedAddressTrialTests {
    @Test func `a master could take the address only by a recent report without a problem`() throws {
        let (address, other) = (try #require(IPAddress("10.0.0.9")), try #require(IPAddress("10.0.0.8")))
        func outcome(_ report: AddressReport?, at now: Int) -> TrialOutcome {
            AddressReport.outcome(
                of: report.flatMap { AddressReport(text: $0.text) }, for: address, offeredAt: 1000, now: now)
        }
        let stopped: TrialOutcome = .failed("the service tern-address does not run")
        #expect(outcome(nil, at: 2000) == .unknown)
        #expect(outcome(nil, at: 11_000) == stopped)
        #expect(outcome(AddressReport(address, time: 20_000, problem: nil), at: 21_000) == .passed)
        #expect(outcome(AddressReport(address, time: 20_000, problem: nil), at: 30_000) == stopped)
        #expect(outcome(AddressReport(other, time: 20_000, problem: nil), at: 21_000) == stopped)
        #expect(outcome(AddressReport(address, time: 900, problem: "no carrier"), at: 1000) == .failed("no carrier"))
        #expect(["", "10.0.0.9", "x 1", "10.0.0.9 -1"].allSatisfy { AddressReport(text: $0) == nil })
    }

    @Test func `the cluster remembers the addresses that it shared before`() throws {
        var stored = ControlPlaneNames()
        var former: [[String]] = []
        for address in ["10.0.0.8", "10.0.0.9", "10.0.0.9", "10.0.0.8", ""] {
            var names = stored
            try names.use(sharedAddress: address, port: "6443")
            names.succeed(stored)
            stored = ControlPlaneNames(names.configMap)
            former.append(stored.formerAddresses.map(\.description))
        }
        #expect(former == [[], ["10.0.0.8"], ["10.0.0.8"], ["10.0.0.9"], ["10.0.0.9", "10.0.0.8"]])
        #expect(stored.addresses.isEmpty)
    }
}

@Suite struct OffsiteTrialTests {
    private let settings = OffsiteSettings(["remote": "far:a"])

    /// The seconds at which trials begin, if each ends at once.
    private func starts(_ plan: inout OffsiteTrialPlan, until end: Int, failure: (Int) -> String?) -> [Int] {
        let subject = OffsiteTrialPlan.Subject(settings, hasPrograms: true)
        return stride(from: 0, through: end, by: 10).filter { second in
            guard plan.begin(subject, now: .seconds(second)) else { return false }
            plan.end(subject, failure: failure(second), now: .seconds(second))
            return true
        }
    }

    @Test func `a trial that passes is rare, and its result ends with its age or its settings`() {
        var plan = OffsiteTrialPlan()
        #expect(plan.outcome(for: settings, now: .zero) == .unknown)
        let times = starts(&plan, until: 30_000) { _ in nil }
        #expect(times == [0, 21_600])
        #expect(plan.outcome(for: settings, now: .seconds(30_000)) == .passed)
        #expect(plan.outcome(for: settings, now: .seconds(70_000)) == .unknown)
        #expect(plan.outcome(for: OffsiteSettings(["remote": "far:b"]), now: .seconds(30_000)) == .unknown)
        let changed = OffsiteTrialPlan.Subject(settings, hasPrograms: false)
        let begun = [plan.begin(changed, now: .seconds(30_000)), plan.begin(changed, now: .seconds(30_002))]
        #expect(begun == [true, false])
    }

    @Test func `a failing trial is repeated at growing intervals, and keeps its text`() {
        var plan = OffsiteTrialPlan()
        let times = starts(&plan, until: 1000) { "failed at \($0)" }
        #expect(times == [0, 10, 30, 70, 150, 310, 610, 910])
        #expect(plan.outcome(for: settings, now: .seconds(1000)) == .failed("failed at 0"))
    }

    @Test func `answers count only for their request, and name the masters that are missing`() {
        let (request, earlier) = (OffsiteRequest(id: "2", settings), OffsiteRequest(id: "1", settings))
        #expect(OffsiteRequest(request.tree) == request)
        let names = ["a", "b", "c", "d"]
        let answers = [
            OffsiteAnswer(to: request, by: "a", .passed, masters: names),
            OffsiteAnswer(to: request, by: "b", .failed("read-only"), masters: names),
            OffsiteAnswer(to: request, by: "c", .unknown, masters: names),
            OffsiteAnswer(to: earlier, by: "d", .passed, masters: names)
        ]
        let tally = OffsiteAnswer.Tally(answers.compactMap { OffsiteAnswer($0.tree) }, to: request)
        #expect([tally.passed, tally.failures, tally.trying, tally.silent] == [["a"], ["b: read-only"], ["c"], ["d"]])
    }
}
