import System
import Testing

struct OutsideTextTests {
    @Test func `text for a terminal stays on its line`() {
        #expect("é\r\n\u{1B}[2K\"".escapingControls == #"é\r\n\u{1B}[2K""#)
    }
}
