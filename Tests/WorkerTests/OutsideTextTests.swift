import System
import Testing

struct OutsideTextTests {
    @Test func `a file reads alike in every encoding with a byte order mark`() {
        let text = "key: é😀\r\n"
        let units = Array(("\u{FEFF}" + text).utf16)
        let little = units.map(\.littleEndian).withUnsafeBytes { Array($0) }
        let big = units.map(\.bigEndian).withUnsafeBytes { Array($0) }
        for bytes in [Array(text.utf8), Array(("\u{FEFF}" + text).utf8), little, big, big + [0]] {
            #expect(String(savedText: bytes) == text)
        }
        #expect(String(savedText: [0xFF, 0xFE]).isEmpty)
    }

    @Test func `text for a terminal stays on its line`() {
        #expect("é\r\n\u{1B}[2K\"".escapingControls == #"é\r\n\u{1B}[2K""#)
    }
}
