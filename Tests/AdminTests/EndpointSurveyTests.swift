// What `tern doctor` says about the masters that the registered endpoint leads to.
import API
import Health
import Operations
import Testing

@testable import Admin

@Suite struct EndpointSurveyTests {
    /// Records the outcomes in turn, one in each round, until the survey is complete.
    private func survey(
        _ outcomes: [EndpointSurvey.Outcome], at address: String = "10.0.0.9:6443", unready: Set<String> = []
    ) -> (finding: Finding?, rounds: Int) {
        let masters = (1...3).map {
            MasterEvidence(
                name: "m\($0)", host: "10.0.0.\($0)",
                report: MasterReport(status: ["role": "follower", "leader": unready.contains("m\($0)") ? .null : "m1"]))
        }
        var survey = EndpointSurvey(endpoint: "lb:6443", addresses: [address], masters: masters), rounds = 0
        while !survey.isComplete {
            survey.record([outcomes[rounds % outcomes.count]])
            rounds += 1
        }
        return (survey.finding, rounds)
    }

    @Test func `an endpoint passes as soon as every ready master has answered`() {
        let all = survey([.master("m1"), .failure("reset"), .master("m2"), .master("m3")])
        #expect(all.finding == Finding("API endpoint lb:6443") && all.rounds == 4)
        #expect(survey([.master("m1"), .master("m2")], unready: ["m3"]).finding == Finding("API endpoint lb:6443"))
        #expect(survey([.failure("refused")], unready: ["m1", "m2", "m3"]).finding == nil)
    }

    @Test func `a balancer that leaves a master out is trouble, and the master is named`() {
        let (finding, rounds) = survey([.master("m3"), .master("m1")])
        #expect(finding?.trouble == "it leads to m1, m3, but not to m2" && rounds == EndpointSurvey.roundsMax)
    }

    @Test func `an endpoint that never answers is given up early, with the reason`() {
        let (finding, rounds) = survey([.failure("refused")])
        #expect(finding?.trouble == "it leads from this machine to no master: refused")
        #expect(rounds == EndpointSurvey.unansweredRoundsMax)
    }

    @Test func `each address of the endpoint gives its reason`() {
        let master = MasterEvidence(
            name: "m1", host: "10.0.0.1", report: MasterReport(status: ["role": "leader", "leader": "m1"]))
        var survey = EndpointSurvey(endpoint: "lb:6443", addresses: ["a:6443", "b:6443"], masters: [master])
        survey.record([.failure("b: unreachable"), .failure("a: refused")])
        #expect(survey.finding?.trouble == "it leads from this machine to no master: a: refused; b: unreachable")
    }

    @Test func `one master alone is trouble at its own address, and a note behind another address`() {
        let evidence = "it leads to m1, but not to m2, m3"
        #expect(survey([.master("m1")], at: "10.0.0.1:6443").finding?.trouble == evidence)
        let floating = survey([.master("m1")]).finding
        #expect(floating?.trouble == nil && floating?.health?.evidence == evidence)
    }
}
