// The two base64 alphabets (RFC 4648 §4 and §5), and an encoder for both. Decoders live with their formats, because
// these differ: API byte fields have padding and may have line breaks, and token parts have neither.

package struct Base64Alphabet: Sendable {
    package static let standard = Base64Alphabet("+/", isPadded: true)
    package static let url = Base64Alphabet("-_", isPadded: false)

    private let digits: [UInt8]
    /// The 6-bit value of each digit, indexed by the digit's byte. Bytes that are not digits have the value 255.
    package let values: [UInt8]
    private let isPadded: Bool

    private init(_ lastTwoDigits: String, isPadded: Bool) {
        let digits = Array("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789\(lastTwoDigits)".utf8)
        var values = [UInt8](repeating: 255, count: 256)
        for (value, digit) in digits.enumerated() { values[Int(digit)] = UInt8(value) }
        (self.digits, self.values, self.isPadded) = (digits, values, isPadded)
    }

    package func encode(_ bytes: some Sequence<UInt8>) -> String {
        bytes.withContiguousStorageIfAvailable(write) ?? Array(bytes).withUnsafeBufferPointer(write)
    }

    private func write(_ bytes: UnsafeBufferPointer<UInt8>) -> String {
        // Each digit encodes 6 bits, so 3 bytes become 4 digits. Padding fills the last group of 4.
        let count = isPadded ? (bytes.count + 2) / 3 * 4 : (bytes.count * 4 + 2) / 3
        return String(unsafeUninitializedCapacity: count) { text in
            var (bits, pendingBitCount, position) = (UInt32(0), UInt32(0), 0)
            for byte in bytes {
                bits = (bits << 8) | UInt32(byte)
                pendingBitCount += 8
                while pendingBitCount >= 6 {
                    pendingBitCount -= 6
                    text[position] = digits[Int((bits >> pendingBitCount) & 0x3F)]
                    position += 1
                }
            }
            if pendingBitCount > 0 {
                text[position] = digits[Int((bits << (6 - pendingBitCount)) & 0x3F)]
                position += 1
            }
            while position < count {
                text[position] = UInt8(ascii: "=")
                position += 1
            }
            return count
        }
    }
}
