// A member with an empty disk, and its verdict from the others' answers.

import KVCore
import Raft
import Testing

private let one = PeerID(1), two = PeerID(2), three = PeerID(3)

private func foundingDecision(
    _ members: [PeerID] = [one, two, three], witness: PeerID? = nil, joins: Bool = false
) -> FoundingDecision {
    FoundingDecision(FoundingQuestion(member: one, directory: 11, joins: joins), members: members, witness: witness)
}

extension FoundingDecision {
    fileprivate mutating func hear(_ answer: FoundingAnswer, by peer: PeerID) { note(answer, by: peer, asked: round) }
}

@Suite struct FoundingDecisionTests {
    @Test func `a new cluster is founded when every other member has reported twice that it has no data`() {
        var foundingDecision = foundingDecision()
        foundingDecision.hear(.nothing(directory: 22), by: two)
        foundingDecision.hear(.nothing(directory: 22), by: two)
        #expect(foundingDecision.verdict == .open, "the third is missing")
        foundingDecision.hear(.nothing(directory: 33), by: three)
        #expect(foundingDecision.verdict == .open && foundingDecision.round == 1)
        foundingDecision.hear(.nothing(directory: 33), by: three)
        foundingDecision.note(.nothing(directory: 22), by: two, asked: 0)
        #expect(foundingDecision.verdict == .open, "this question was sent before all members had answered")
        foundingDecision.hear(.nothing(directory: 22), by: two)
        #expect(foundingDecision.verdict == .isNew)
        #expect(foundingDecision.founders == [one: 11, two: 22, three: 33])
    }

    @Test func `a member whose directory changed between its two answers is asked again`() {
        var foundingDecision = foundingDecision()
        foundingDecision.hear(.nothing(directory: 22), by: two)
        foundingDecision.hear(.nothing(directory: 33), by: three)
        foundingDecision.hear(.nothing(directory: 33), by: three)
        foundingDecision.hear(.nothing(directory: 99), by: two)
        #expect(foundingDecision.verdict == .open)
        foundingDecision.hear(.nothing(directory: 99), by: two)
        #expect(foundingDecision.verdict == .open, "member 3 may have data by now")
        foundingDecision.hear(.nothing(directory: 33), by: three)
        #expect(foundingDecision.verdict == .isNew && foundingDecision.founders[two] == 99)
    }

    @Test func `one member with data is enough to refuse a newcomer, unless both founded the cluster`() {
        var lost = foundingDecision()
        lost.hear(.nothing(directory: 22), by: two)
        lost.hear(.tookPart, by: three)
        #expect(lost.verdict == .tookPart)
        var late = foundingDecision()
        late.hear(.founded([one: 11, two: 22, three: 33]), by: three)
        #expect(late.verdict == .isNew && late.founders.count == 3)
        var emptied = foundingDecision()
        emptied.hear(.founded([one: 10, two: 22, three: 33]), by: three)
        #expect(emptied.verdict == .tookPart, "the founder had another directory")
    }

    @Test func `a member that joins needs one member with data to confirm that it is new`() {
        var foundingDecision = foundingDecision(joins: true)
        foundingDecision.hear(.nothing(directory: 22), by: two)
        foundingDecision.hear(.nothing(directory: 33), by: three)
        foundingDecision.hear(.nothing(directory: 22), by: two)
        foundingDecision.hear(.nothing(directory: 33), by: three)
        #expect(foundingDecision.verdict == .open, "members without data cannot confirm it")
        foundingDecision.hear(.isUnknown, by: two)
        #expect(foundingDecision.verdict == .isNew)
    }

    @Test func `a newcomer does not wait for the witness, and a single member asks no others`() {
        var foundingDecision = foundingDecision(witness: three)
        foundingDecision.hear(.nothing(directory: 22), by: two)
        foundingDecision.hear(.nothing(directory: 22), by: two)
        #expect(foundingDecision.verdict == .isNew)
        #expect(FoundingDecision(foundingDecision.question, members: [one], witness: nil).verdict == .isNew)
    }

    @Test func `only a member with an empty disk must ask, unless it is a witness or alone`() {
        let blank = Restored.fresh(Configuration(voters: [one, two, three]))
        #expect(FoundingDecision.mustAsk(blank, isWitness: false, members: 3, joins: false))
        #expect(!FoundingDecision.mustAsk(blank, isWitness: true, members: 3, joins: false))
        #expect(!FoundingDecision.mustAsk(blank, isWitness: false, members: 1, joins: false))
        #expect(FoundingDecision.mustAsk(blank, isWitness: false, members: 1, joins: true))
        var old = blank
        old.hardState.term = Term(1)
        #expect(!FoundingDecision.mustAsk(old, isWitness: false, members: 3, joins: false))
    }
}
