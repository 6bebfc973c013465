// The parser's recovery from syntax errors is bounded.
import CEL
import Testing

@Suite struct ParserRecoveryTests {
    @Test func `a long run of misplaced operators does not overflow the stack`() {
        let text = "-" + String(repeating: "!", count: 99_000) + "true"
        #expect(throws: CELCompileError.self) { try CELEnvironment.kubernetes.compile(text) }
    }
}
