// The quorum that follows from a survey of the masters.
import API
import Health
import Testing
import Turns

struct QuorumTests {
    private let whole = ["m1": ["m2", "m3"], "m2": ["m1", "m3"], "m3": ["m1", "m2"]]

    /// `heard` has the members whose messages each master gets. A master without an entry does not answer.
    private func quorum(_ heard: [String: [String]], learner: String = "", witness: String = "") -> Quorum {
        let names = ["m1", "m2", "m3"]
        let members = names.map { name -> JSON in
            ["name": .string(name), "role": name == learner ? "learner" : "voter", "isWitness": .bool(name == witness)]
        }
        let masters = names.map { name in
            let report = heard[name].flatMap { heard in
                let trials = names.filter { $0 != name }.map {
                    MasterTrial(.link, target: $0, heard.contains($0) ? .passed : .failed("silent")).tree
                }
                return MasterReport(status: [
                    "role": "follower", "leader": "m1", "members": .array(members), "trials": .array(trials)
                ])
            }
            return MasterEvidence(name: name, host: name, report: report)
        }
        return MasterSurvey(masters).quorum
    }

    /// The voters whose loss would end the quorum; nil if there is none.
    private func needed(_ quorum: Quorum) -> [String]? {
        quorum.exists() ? quorum.voters.map(\.name).filter { !quorum.exists(without: [$0]) }.sorted() : nil
    }

    @Test func `three linked masters can spare any one`() {
        #expect(needed(quorum(whole)) == [] && quorum(whole).spare(without: "m1") == .yes)
    }

    @Test func `after a death, or beside a learner, the quorum needs both other masters`() {
        let (bereft, learning) = (quorum(["m1": ["m2"], "m2": ["m1"]]), quorum(whole, learner: "m3"))
        #expect(needed(bereft) == ["m1", "m2"] && bereft.spare(without: "m1") == .no(["m3"]))
        #expect(needed(learning) == ["m1", "m2"] && learning.spare(without: "m1") == .withPause)
    }

    @Test func `when two masters are cut apart, the quorum needs the one between them`() {
        #expect(needed(quorum(["m1": ["m2", "m3"], "m2": ["m1"], "m3": ["m1"]])) == ["m1"])
    }

    @Test func `a member without an API votes while its store is heard, but planned work does not rely on it`() {
        let silent = whole.filter { $0.key != "m3" }
        #expect(needed(quorum(silent)) == [] && quorum(silent).spare(without: "m1") == .no(["m3"]))
        #expect(
            needed(quorum(silent, witness: "m3")) == []
                && quorum(silent, witness: "m3").spare(without: "m1") == .withPause)
    }

    @Test func `a master that hears no other has no quorum`() { #expect(needed(quorum(["m1": []])) == nil) }
}
