// Base64 (RFC 4648 §4) of byte fields: strict, with padding; line breaks are skipped, as Go does.
import System

/// The offset at which the input is invalid base64.
package struct Base64Error: Error, Sendable, Hashable {
    package var offset: Int

    package init(offset: Int) { self.offset = offset }
}

package enum Base64 {
    package static func encode(_ bytes: some Sequence<UInt8>) -> String { Base64Alphabet.standard.encode(bytes) }

    /// Decodes base64; nil if it is invalid.
    package static func bytes(_ text: String) -> [UInt8]? {
        do { return try decode(text) } catch { return nil }
    }

    package static func decode(_ text: String) throws(Base64Error) -> [UInt8] {
        // The value of each digit by its byte; 0xFF for a byte that is no digit.
        let values = Base64Alphabet.standard.values
        var out: [UInt8] = []
        var buffer: UInt32 = 0
        var digits = 0
        var padding = 0
        // The offset of the last group of four digits. If the input ends inside it, the error is reported there.
        var groupOffset = 0
        for (offset, byte) in text.utf8.enumerated() {
            if (digits + padding) % 4 == 0 { groupOffset = offset }
            if byte == UInt8(ascii: "\n") || byte == UInt8(ascii: "\r") { continue }
            if byte == UInt8(ascii: "=") {
                padding += 1
                // Padding may follow only two or three digits of a group, and only fill that group.
                guard digits % 4 + padding <= 4, digits % 4 >= 2 else { throw Base64Error(offset: offset) }
                continue
            }
            let value = values[Int(byte)]
            guard value != 0xFF, padding == 0 else { throw Base64Error(offset: offset) }
            buffer = buffer << 6 | UInt32(value)
            digits += 1
            // Each digit of a group except the first completes a byte, and leaves 4, 2 or 0 bits over.
            let leftoverBits = 6 - 2 * ((digits - 1) % 4)
            if digits % 4 != 1 { out.append(UInt8(truncatingIfNeeded: buffer >> UInt32(leftoverBits))) }
        }
        guard (digits + padding) % 4 == 0 else {
            throw Base64Error(offset: padding > 0 ? text.utf8.count : groupOffset)
        }
        return out
    }
}
