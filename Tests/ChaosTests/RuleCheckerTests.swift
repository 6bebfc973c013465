// The checker of the workload `rules`, on prepared answers.
import ChaosCore
import Testing

@Suite struct RuleCheckerTests {
    @Test func `answers that follow each change pass`() {
        var checker = RuleChecker()
        for rule in ChangingRule.allCases {
            checker.answer(201, from: "m2", after: .init(rule, to: .allowed, through: "m1"), at: 1)
            checker.answer(403, from: "m3", after: .init(rule, to: .forbidden, through: "m2"), at: 2)
        }
        checker.end(at: 3)
        #expect(checker.findings.isEmpty)
        #expect(checker.judged == 8)
    }

    @Test func `an old yes, an old no and a refusal for another reason are found`() {
        var checker = RuleChecker()
        checker.answer(200, from: "m2", after: .init(.role, to: .forbidden, through: "m1"), at: 1)
        checker.answer(403, from: "m3", after: .init(.role, to: .allowed, through: "m2"), at: 2)
        checker.answer(404, from: "m1", after: .init(.role, to: .forbidden, through: "m3"), at: 3)
        #expect(checker.findings.kept.map(\.at) == [1, 2, 3])
        let text = "m2 answered 200 to a request that a change through m1 had forbidden"
        #expect(checker.findings.kept.first == Finding(at: 1, object: "Role", text: text))
    }

    @Test func `requests without a verdict break no rule, but a run with no others fails`() {
        var checker = RuleChecker()
        for code in [429, 503, 504] {
            checker.answer(code, from: "m2", after: .init(.role, to: .forbidden, through: "m1"), at: 1)
        }
        #expect(checker.findings.isEmpty)
        #expect(checker.unknown == 3)
        checker.end(at: 2)
        #expect(checker.findings.count == 8)
    }
}
