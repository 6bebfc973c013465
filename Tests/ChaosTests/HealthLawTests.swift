import ChaosCore
import Testing

@Suite struct HealthLawTests {
    private typealias Answers = [String: HealthLaw.Answer]
    private static let masters = ["m1", "m2", "m3"]
    private static let application = HealthLaw.Probe.application(node: "w1")

    private func all(_ finding: String?) -> Answers {
        let answer = HealthLaw.Answer(isOK: finding == nil, findings: finding.map { [$0] } ?? [])
        return Dictionary(uniqueKeysWithValues: Self.masters.map { ($0, answer) })
    }

    /// Plays 100 s with one fault from 10 to 40 s. In each second the masters are asked, and then the probe tries.
    private func play(
        _ fault: String? = "kill@worker", on host: String = "w1", probe: HealthLaw.Probe = application,
        fails: Range<Int> = 0..<0, answers: (Int) -> Answers
    ) -> [String] {
        var law = HealthLaw(masters: Self.masters)
        for second in 0..<100 {
            var strikes: [Strike] = []
            if let fault, second >= 10 {
                strikes = [Strike(name: fault, hosts: [host], began: 10_000, touchesWorkers: host == "w1")]
                if second >= 40 { strikes[0].ended = 40_000 }
            }
            law.round(answers(second), asked: second * 1000, now: second * 1000 + 10, strikes)
            law.attempt(probe, succeeded: !fails.contains(second), began: second * 1000 + 20, strikes)
        }
        law.end(probes: [probe], at: 100_000)
        return law.findings.kept.map { "\($0.object): \($0.text)" }
    }

    @Test func `a verdict that names the machine in time and recovers in time passes`() {
        #expect(play(fails: 10..<40) { all((26..<70).contains($0) ? "node-down w1" : nil) } == [])
        #expect(play(nil) { _ in all(nil) } == [])
    }

    @Test func `one master that says ok after 15 s of failures is found once`() {
        let found = play(fails: 10..<40) { second in
            all((12..<45).contains(second) ? "node-down w1" : nil).merging(["m2": .init(isOK: true, findings: [])]) {
                $1
            }
        }
        #expect(found == ["requests to the application through w1: they have failed for 15.9 s, but m2 says ok"])
    }

    @Test(arguments: ["power@all", "kill@workers", "certificate@workers", "isolate@worker"])
    func `the verdict must wait for the pods of a machine that has returned`(fault: String) {
        let answers = { (second: Int) in all((12..<42).contains(second) ? "node-down w1" : nil) }
        #expect(play(fault, fails: 10..<42, answers: answers) == [])
        #expect(play(fault, fails: 10..<45, answers: answers).count == 1)
    }

    @Test func `a second fault on the masters gives the verdict no more time`() {
        let cases = [("restart@all", 26, 0), ("restart@all", 27, 1), ("far@worker", 27, 1)]
        for (second, noticed, count) in cases {
            let found = play("mute@worker+\(second)", fails: 10..<40) {
                all((noticed..<45).contains($0) ? "node-down w1" : nil)
            }
            #expect(found.count == count, "\(second), noticed at \(noticed) s")
        }
    }

    @Test func `a verdict may be ok if the probe's next attempt succeeds`() {
        #expect(play(fails: 10..<26) { _ in all(nil) } == [])
        #expect(play(fails: 10..<27) { _ in all(nil) }.count == 1)
    }

    @Test func `a verdict must name the struck machine as a word`() {
        func found(_ finding: String) -> [String] {
            play(fails: 10..<40) { all((12..<45).contains($0) ? finding : nil) }
        }
        #expect(found("network w2,w1") == [])
        #expect(found("node-down w10").first?.hasSuffix("no health status names w1") == true)
    }

    @Test func `masters that are all dead owe no verdict`() {
        #expect(
            play("kill@masters", on: "m1", probe: .api, fails: 10..<42) { (10..<42).contains($0) ? [:] : all(nil) }
                == [])
    }

    @Test func `writes must survive one master only if the verdict was ok`() {
        func found(_ fault: String, warnedAt: Int) -> [String] {
            play(fault, on: "m1", probe: .api, fails: 10..<40) { all((warnedAt..<45).contains($0) ? "link m1" : nil) }
        }
        let broken = "the health status: it was ok, but writes stopped when m1 died"
        #expect(found("kill@leader", warnedAt: 11) == [broken] && found("power@m1", warnedAt: 11) == [broken])
        #expect(!found("kill@leader", warnedAt: 9).contains(broken))
        #expect(found("kill@leader+loss@all", warnedAt: 11) == [])
        #expect(play("kill@leader", on: "m1", probe: .api, fails: 10..<13) { _ in all(nil) } == [])
    }

    @Test func `a finding 30 s after the fault, or without one, is found`() {
        #expect(
            play { all((12...70).contains($0) ? "node-down w1" : nil) } == [
                "m1: without a fault it finds: node-down w1"
            ])
        #expect(play(nil) { all($0 == 50 ? "slow m2" : nil) } == ["m1: without a fault it finds: slow m2"])
    }

    @Test func `a master without a fault may miss two rounds, but not three`() {
        #expect(play(nil) { (50..<52).contains($0) ? [:] : all(nil) } == [])
        #expect(
            play(nil) { (50..<53).contains($0) ? [:] : all(nil) } == ["m1: without a fault it reports no health status"]
        )
    }

    @Test func `a run without a round or a working probe fails`() {
        var law = HealthLaw(masters: Self.masters)
        law.end(probes: [.api], at: 0)
        #expect(law.findings.count == 2)
    }
}
