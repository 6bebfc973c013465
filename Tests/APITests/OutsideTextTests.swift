// Text of users is bytes, and what it causes is bounded.
import API
import Testing

struct OutsideTextTests {
    @Test func `separators are found inside of Characters`() {
        #expect("a/\u{301}b\u{600}/c".pathSteps.map { $0.utf8.count } == [1, 5, 1])
        #expect("a\r\nb".split(byte: "\n") == ["a\r", "b"])
        #expect("/\u{301}".hasPrefix(bytes: "/") && "/\u{301}".contains(byte: "/"))
    }

    @Test func `the Kelvin sign is no K in a name`() {
        #expect(Set([ExactText("\u{212A}im"), ExactText("Kim"), ExactText("Kim")]).count == 2)
    }

    @Test func `many errors that quote a large value are cut short`() {
        var issues = Issues()
        let value = JSON.string(String(repeating: "a", count: 100_000))
        for _ in 0..<1000 { issues.invalid("spec", value, "no") }
        #expect(issues.list.count == 12 && issues.list.last?.message == "further errors are left out")
    }
}
