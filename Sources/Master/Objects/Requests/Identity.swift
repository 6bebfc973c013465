// Generates UIDs, and names for objects with `generateName`.

import API

package enum Identity {
    /// A random UUID, version 4.
    package static func uid() -> String {
        // Use only two random numbers, because each costs a system call and every request needs a UID.
        let high = UInt64.random(in: 0 ... .max) & ~0xf000 | 0x4000
        let low = UInt64.random(in: 0 ... .max) & ~(0b11 << 62) | 0b10 << 62
        return String(unsafeUninitializedCapacity: 36) { text in
            var place = 0
            for digit in 0..<32 {
                if digit == 8 || digit == 12 || digit == 16 || digit == 20 {
                    text[place] = UInt8(ascii: "-")
                    place += 1
                }
                let value = UInt8(truncatingIfNeeded: (digit < 16 ? high : low) >> UInt64(60 - digit % 16 * 4)) & 15
                text[place] = value < 10 ? UInt8(ascii: "0") + value : UInt8(ascii: "a") + value - 10
                place += 1
            }
            return place
        }
    }

    private static let nameAlphabet = Array("bcdfghjklmnpqrstvwxz2456789".utf8)
    static let generatedNameBytesMax = 63
    static let suffixBytes = 5

    /// Appends five random characters to a `generateName` prefix. The prefix is truncated to keep the name within 63
    /// bytes.
    package static func name(from base: String) -> String {
        let kept = base.utf8.prefix(generatedNameBytesMax - suffixBytes)
        let suffix = (0..<suffixBytes).map { _ in nameAlphabet.randomElement() ?? UInt8(ascii: "x") }
        return String(decoding: Array(kept) + suffix, as: UTF8.self)
    }

    /// A generated name that depends only on `uid`, so that it stays the same when a write is planned again. Without a
    /// uid it is random.
    package static func name(from base: String, for uid: String) -> String {
        if uid.isEmpty { return name(from: base) }
        var rest = FNV.hash(uid.utf8)
        let suffix = (0..<suffixBytes).map { _ -> UInt8 in
            defer { rest /= UInt64(nameAlphabet.count) }
            return nameAlphabet[Int(rest % UInt64(nameAlphabet.count))]
        }
        return base + String(decoding: suffix, as: UTF8.self)
    }
}
