// base64url without padding (RFC 4648 §5, as in JWS). Foundation's coder is slower and lenient. It must never accept
// anything that is not canonical: no padding, no line breaks, no foreign characters.
import System

/// Encodes and decodes base64url without padding.
package enum Base64URL {
    package static func encode(_ bytes: some Sequence<UInt8>) -> String { Base64Alphabet.url.encode(bytes) }

    /// Returns nil unless the text is canonical base64url.
    package static func decode(_ text: some StringProtocol) -> [UInt8]? {
        let values = Base64Alphabet.url.values
        var bytes: [UInt8] = []
        // The bits that do not yet fill a byte, and their number. Each character adds six.
        var bits: UInt32 = 0
        var bitCount = 0
        for byte in text.utf8 {
            let value = values[Int(byte)]
            // The table has a larger value for characters outside the alphabet.
            guard value < 64 else { return nil }
            bits = bits << 6 | UInt32(value)
            bitCount += 6
            if bitCount >= 8 {
                bitCount -= 8
                bytes.append(UInt8(truncatingIfNeeded: bits >> UInt32(bitCount)))
                bits &= (1 << UInt32(bitCount)) - 1
            }
        }
        // Canonical text has no surplus character, and its unused bits are zero.
        let isCanonical = bitCount < 6 && bits == 0
        return isCanonical ? bytes : nil
    }
}
