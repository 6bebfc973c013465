import API
import Health
import Testing

@Suite struct TrialTests {
    @Test(arguments: [
        TrialOutcome.passed, .failed("no message for 5 s"), .failing([TrialFailure("loss", grade: .lossy)]), .unknown
    ])
    func `a master's trial is read as it was written`(_ outcome: TrialOutcome) {
        let trial = MasterTrial(.link, target: "m2", outcome)
        #expect(MasterTrial(trial.tree) == trial)
    }

    @Test func `a node's condition gives the outcome, and a missing one gives none`() {
        let conditions: [JSON] = [
            ["type": "ServiceUnreachable", "status": "True", "message": "no answer"],
            ["type": "ClusterDNSUnreachable", "status": "False"], ["type": "MasterUnreachable", "status": "Unknown"]
        ]
        let node: JSON = ["status": ["conditions": .array(conditions)]]
        let outcomes = [NodeTrial.service, .dns, .masters, .fencing].map { $0.outcome(in: node) }
        #expect(outcomes == [.failed("no answer"), .passed, .unknown, nil])
    }
}
