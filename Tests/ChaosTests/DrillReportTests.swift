import API
import ChaosCore
import Drill
import Testing

@Suite struct DrillReportTests {
    private func step(_ address: AddressEffect? = nil) -> DrillStep {
        var step = DrillStep(Strike(name: "freeze", hosts: ["m1"], began: 0, touchesWorkers: false), pauseMax: 100)
        (step.strike.gap, step.failedRequests, step.address) = (100, 0, address)
        return step
    }

    private func report(_ steps: [DrillStep], text: String = "v1") -> DrillReport {
        var findings = Findings()
        for fault in steps.flatMap(\.faults) { findings.add(0, text, fault) }
        let record = RunRecord(
            command: text, date: "", length: 1, requests: Series(), strikes: steps.map(\.strike),
            checks: [Check(name: "faults", summary: text, findings: findings)])
        let subject = DrillReport.Subject(
            masters: [(text, "10.0.0.1")], authority: "sha256:ab", versions: [text, text], sharedAddress: "10.0.0.9")
        return DrillReport(subject, record, steps)
    }

    @Test func `a step fails if the shared address pauses, or stays with a holder that had to give it up`() {
        func passes(_ pause: Int?, _ holders: Set<String>, mustMove: Bool) -> Bool {
            step(AddressEffect(pause: pause, holders: holders, mustMove: mustMove)).faults.isEmpty
        }
        #expect(passes(100, ["m1"], mustMove: false) && passes(100, ["m1", "m2"], mustMove: true))
        #expect(!passes(101, ["m2"], mustMove: false) && !passes(nil, [], mustMove: false))
        #expect(!passes(1, ["m1"], mustMove: true))
    }

    @Test func `the report has the cluster, the version and the verdict of each step`() {
        var bad = step(AddressEffect(pause: 7, holders: ["m2"], mustMove: true))
        bad.failedRequests = 31
        let report = report([step(AddressEffect(pause: 5, holders: ["m1"], mustMove: false)), bad])
        for part in [
            "The drill FAILED: 1 of 2 steps passed", "<td>v1 (10.0.0.1)</td>", "<td>sha256:ab</td>", "<td>v1</td>",
            "<td>10.0.0.9</td>", "<td>5 ms</td><td class=\"good\">passed</td>",
            "<td>31</td><td>0</td><td>7 ms</td><td class=\"bad\">FAILED: requests to the Service failed</td>"
        ] { #expect(report.html.contains(part)) }
        #expect(report.tree["passed"] == false && report.tree["cluster", "versions"] == ["v1"])
        #expect(report.tree["steps"]?[1]?["addressHolders"] == ["m2"])
        #expect(report.text.hasSuffix("The drill FAILED."))
    }

    @Test(arguments: ["\u{600}<", "<\u{338}", "\u{600}\"", "\u{600}&", "\u{600}>"])
    func `a mark that joins a special character does not keep it from being escaped`(_ text: String) {
        func specials(_ text: String) -> [UInt8] {
            var failed = step()
            failed.unhealed = text
            failed.strike.hosts = [text]
            return report([failed], text: text).html.utf8.filter { "<>\"&".utf8.contains($0) }
        }
        #expect(specials(text) == specials("&"))
        #expect(specials(text) != specials("a"))
    }

    @Test func `a master restarts only into the program that it runs`() {
        func refusal(_ running: String?, _ installed: String?) -> String? {
            PendingUpgrade.refusal(master: "m1", running: running, installed: installed)
        }
        #expect(refusal("v2 (commit a)", "tern v2 (commit a) [release build]") == nil)
        #expect(refusal("v2", "tern v2") == nil)
        #expect(refusal("v2 (commit a)", "tern v2 (commit b) [release build]")?.hasSuffix("tern upgrade apply") == true)
        #expect(refusal("v2", "tern v2 (commit b) [release build]") != nil && refusal("v2", "tern v21") != nil)
        #expect(refusal(nil, "tern v2") != nil && refusal("v2", nil) != nil)
    }
}
