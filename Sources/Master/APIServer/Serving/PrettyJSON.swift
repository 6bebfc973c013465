// Indents JSON by two spaces for people and their scripts. It works on the text, so a long list is never parsed.
import API
import NIOCore
import NetHTTP

enum PrettyJSON {
    /// Deeper lines are indented no further, so that nesting cannot multiply the size of an answer without limit.
    private static let levelsMax: Int = 32
    /// A text whose indented form would be longer stays on one line.
    private static let bytesMax: Int = 1 << 30

    /// kube-apiserver's rule (`isPrettyPrint`).
    static func isWanted(by request: HTTPRequest) -> Bool {
        if let value = request.query("pretty"), !value.isEmpty {
            return ["1", "t", "T", "true", "True", "TRUE"].contains(value)
        }
        guard let agent = request.header("user-agent")?.utf8 else { return false }
        return ["curl", "Wget", "Mozilla/5.0"].contains { agent.starts(with: $0.utf8) }
    }

    /// `compact` is valid JSON without spaces between its tokens.
    static func indent(_ compact: ByteBuffer) -> ByteBuffer {
        compact.withUnsafeReadableBytes { text in
            var out = ByteBuffer()
            var (position, copied, level) = (0, 0, 0)
            func breakLine(before end: Int) {
                out.writeBytes(UnsafeRawBufferPointer(rebasing: text[copied..<end]))
                out.writeStaticString("\n")
                out.writeRepeatingByte(UInt8(ascii: " "), count: 2 * min(max(0, level), levelsMax))
                copied = end
            }
            while position < text.count {
                guard out.writerIndex < bytesMax else { return compact }
                switch Unicode.Scalar(text[position]) {
                case "\"": position = endOfString(at: position, in: text)
                case "{" where text.dropFirst(position + 1).first == UInt8(ascii: "}"),
                    "[" where text.dropFirst(position + 1).first == UInt8(ascii: "]"):
                    position += 1
                case "{", "[":
                    level += 1
                    breakLine(before: position + 1)
                case "}", "]":
                    level -= 1
                    breakLine(before: position)
                case ",": breakLine(before: position + 1)
                case ":":
                    out.writeBytes(UnsafeRawBufferPointer(rebasing: text[copied...position]))
                    out.writeStaticString(" ")
                    copied = position + 1
                default: break
                }
                position += 1
            }
            out.writeBytes(UnsafeRawBufferPointer(rebasing: text[copied...]))
            return out
        }
    }

    private static func endOfString(at start: Int, in text: UnsafeRawBufferPointer) -> Int {
        var end = start + 1
        while end < text.count, text[end] != UInt8(ascii: "\"") { end += text[end] == UInt8(ascii: "\\") ? 2 : 1 }
        return end
    }
}
