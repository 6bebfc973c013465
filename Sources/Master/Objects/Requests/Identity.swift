// Generates UIDs, and names for objects with `generateName`.

import System
import API

package enum Identity {
    /// A random UUID, version 4.
    package static func uid() -> String {
        // Use only two random numbers, because each costs a system call and every request needs a UID.
        // The masks set the version (4) and the variant (binary 10), as RFC 4122 requires.
        let high = (UInt64.random(in: 0 ... .max) & ~0xf000) | 0x4000
        let low = (UInt64.random(in: 0 ... .max) & ~(0b11 << 62)) | (0b10 << 62)
        // Write 32 hexadecimal digits in groups of 8, 4, 4, 4 and 12.
        return String(unsafeUninitializedCapacity: 36) { text in
            var position = 0
            for digit in 0..<32 {
                if digit == 8 || digit == 12 || digit == 16 || digit == 20 {
                    text[position] = UInt8(ascii: "-")
                    position += 1
                }
                let half = digit < 16 ? high : low
                let shift = UInt64(60 - (digit % 16) * 4)
                let value = UInt8(truncatingIfNeeded: half >> shift) & 0xf
                text[position] = value < 10 ? UInt8(ascii: "0") + value : UInt8(ascii: "a") + value - 10
                position += 1
            }
            return position
        }
    }

    /// Kubernetes' alphabet for generated names. It has no vowels, so that no words arise.
    private static let nameAlphabet = Array("bcdfghjklmnpqrstvwxz2456789".utf8)
    static let generatedNameBytesMax = 63
    static let suffixBytes = 5

    /// Appends five random characters to a `generateName` prefix. The prefix is truncated to keep the name within 63
    /// bytes.
    package static func name(from base: String) -> String {
        let truncated = base.utf8.prefix(generatedNameBytesMax - suffixBytes)
        let suffix = (0..<suffixBytes).map { _ in nameAlphabet.randomElement() ?? UInt8(ascii: "x") }
        return String(decoding: Array(truncated) + suffix, as: UTF8.self)
    }

    /// A generated name that depends only on `uid`, so that it stays the same when a write is planned again. Without a
    /// uid it is random.
    package static func name(from base: String, for uid: String) -> String {
        if uid.isEmpty { return name(from: base) }
        var hash = FNV.hash(uid.utf8)
        let suffix = (0..<suffixBytes).map { _ -> UInt8 in
            defer { hash /= UInt64(nameAlphabet.count) }
            return nameAlphabet[Int(hash % UInt64(nameAlphabet.count))]
        }
        return base + String(decoding: suffix, as: UTF8.self)
    }
}
