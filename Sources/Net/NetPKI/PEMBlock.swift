// Parses PEM blocks as Go's decoder does: text between blocks is skipped, and a block may have headers. It makes one
// pass and does no I/O.
import FoundationEssentials
import System

package struct PEMBlock: Sendable, Equatable {
    /// The block's label, such as `CERTIFICATE`.
    package var type: String
    package var hasHeaders: Bool
    /// The decoded content; nil if it is not base64.
    package var bytes: [UInt8]?

    package init(type: String, hasHeaders: Bool = false, bytes: [UInt8]?) {
        (self.type, self.hasHeaders, self.bytes) = (type, hasHeaders, bytes)
    }

    /// All blocks in a text. A block without its end line is ignored.
    package static func all(in text: String) -> [PEMBlock] {
        let (begin, end, dashes) = ("-----BEGIN ", "-----END ", "-----")
        var blocks: [PEMBlock] = []
        // The label of the block that is being read; nil between blocks.
        var type: Substring?
        var hasHeaders = false
        var content: [UInt8] = []
        for var line in text.split(whereSeparator: \.isNewline) {
            while let last = line.last, last == " " || last == "\t" { line.removeLast() }
            if line.hasPrefix(begin), line.hasSuffix(dashes), line.count > begin.count + dashes.count {
                type = line.dropFirst(begin.count).dropLast(dashes.count)
                hasHeaders = false
                content = []
                continue
            }
            guard let name = type else { continue }
            if line.hasPrefix(end) {
                if line == "\(end)\(name)\(dashes)" {
                    let bytes = Data(base64Encoded: Data(content)).map { Array($0) }
                    blocks.append(PEMBlock(type: String(name), hasHeaders: hasHeaders, bytes: bytes))
                }
                type = nil
            } else if line.contains(":") {
                hasHeaders = true
            } else {
                content += line.utf8.filter { $0 != UInt8(ascii: " ") && $0 != UInt8(ascii: "\t") }
            }
        }
        return blocks
    }

    /// The block in lines of 64 characters, without headers.
    package var text: String {
        var lines = ["-----BEGIN \(type)-----"]
        var rest = Array(Base64Alphabet.standard.encode(bytes ?? []).utf8)[...]
        while !rest.isEmpty {
            lines.append(String(decoding: rest.prefix(64), as: UTF8.self))
            rest = rest.dropFirst(64)
        }
        return (lines + ["-----END \(type)-----"]).joined(separator: "\n") + "\n"
    }
}
