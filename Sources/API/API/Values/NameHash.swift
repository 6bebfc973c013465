// SHA-256 (FIPS 180-4) for names that other programs compute in the same way: those of VolumeAttachments and of volume
// directories. It exists because this module depends on no cryptographic library. It must never be used for secrets or
// signatures.

package enum NameHash {
    private static let initialState: [UInt32] = [
        0x6a09_e667, 0xbb67_ae85, 0x3c6e_f372, 0xa54f_f53a, 0x510e_527f, 0x9b05_688c, 0x1f83_d9ab, 0x5be0_cd19
    ]
    private static let roundConstants: [UInt32] = [
        0x428a_2f98, 0x7137_4491, 0xb5c0_fbcf, 0xe9b5_dba5, 0x3956_c25b, 0x59f1_11f1, 0x923f_82a4, 0xab1c_5ed5,
        0xd807_aa98, 0x1283_5b01, 0x2431_85be, 0x550c_7dc3, 0x72be_5d74, 0x80de_b1fe, 0x9bdc_06a7, 0xc19b_f174,
        0xe49b_69c1, 0xefbe_4786, 0x0fc1_9dc6, 0x240c_a1cc, 0x2de9_2c6f, 0x4a74_84aa, 0x5cb0_a9dc, 0x76f9_88da,
        0x983e_5152, 0xa831_c66d, 0xb003_27c8, 0xbf59_7fc7, 0xc6e0_0bf3, 0xd5a7_9147, 0x06ca_6351, 0x1429_2967,
        0x27b7_0a85, 0x2e1b_2138, 0x4d2c_6dfc, 0x5338_0d13, 0x650a_7354, 0x766a_0abb, 0x81c2_c92e, 0x9272_2c85,
        0xa2bf_e8a1, 0xa81a_664b, 0xc24b_8b70, 0xc76c_51a3, 0xd192_e819, 0xd699_0624, 0xf40e_3585, 0x106a_a070,
        0x19a4_c116, 0x1e37_6c08, 0x2748_774c, 0x34b0_bcb5, 0x391c_0cb3, 0x4ed8_aa4a, 0x5b9c_ca4f, 0x682e_6ff3,
        0x748f_82ee, 0x78a5_636f, 0x84c8_7814, 0x8cc7_0208, 0x90be_fffa, 0xa450_6ceb, 0xbef9_a3f7, 0xc671_78f2
    ]

    /// The hash of a text in hexadecimal digits.
    package static func hex(_ text: String) -> String {
        var state = initialState
        let bytes = padded(Array(text.utf8))
        for offset in stride(from: 0, to: bytes.count, by: 64) { compress(bytes[offset..<offset + 64], into: &state) }
        return state.map { word in
            let digits = String(word, radix: 16)
            return String(repeating: "0", count: 8 - digits.count) + digits
        }.joined()
    }

    /// Pads the message to whole blocks of 64 bytes with a 1 bit, zeros, and its length in bits.
    private static func padded(_ message: [UInt8]) -> [UInt8] {
        var bytes = message + [0x80]
        bytes += [UInt8](repeating: 0, count: (120 - bytes.count % 64) % 64)
        let bits = UInt64(message.count) * 8
        for shift in stride(from: 56, through: 0, by: -8) {
            bytes.append(UInt8(truncatingIfNeeded: bits >> UInt64(shift)))
        }
        return bytes
    }

    /// Rotates a word to the right.
    private static func rotatedRight(_ word: UInt32, _ count: UInt32) -> UInt32 { word >> count | word << (32 - count) }

    /// Processes one block of 64 bytes. The names follow FIPS 180-4 §6.2.2.
    private static func compress(_ block: ArraySlice<UInt8>, into state: inout [UInt32]) {
        var schedule = stride(from: block.startIndex, to: block.endIndex, by: 4).map { i in
            block[i..<i + 4].reduce(UInt32(0)) { $0 << 8 | UInt32($1) }
        }
        for i in 16..<64 {
            let (early, late) = (schedule[i - 15], schedule[i - 2])
            let sigma0 = rotatedRight(early, 7) ^ rotatedRight(early, 18) ^ (early >> 3)
            let sigma1 = rotatedRight(late, 17) ^ rotatedRight(late, 19) ^ (late >> 10)
            schedule.append(schedule[i - 16] &+ sigma0 &+ schedule[i - 7] &+ sigma1)
        }
        var vars = state
        for i in 0..<64 {
            let (a, b, c, d) = (vars[0], vars[1], vars[2], vars[3])
            let (e, f, g, h) = (vars[4], vars[5], vars[6], vars[7])
            let choice = (e & f) ^ (~e & g)
            let majority = (a & b) ^ (a & c) ^ (b & c)
            let sum0 = rotatedRight(a, 2) ^ rotatedRight(a, 13) ^ rotatedRight(a, 22)
            let sum1 = rotatedRight(e, 6) ^ rotatedRight(e, 11) ^ rotatedRight(e, 25)
            let temp1 = h &+ sum1 &+ choice &+ roundConstants[i] &+ schedule[i]
            let temp2 = sum0 &+ majority
            vars = [temp1 &+ temp2, a, b, c, d &+ temp1, e, f, g]
        }
        for i in state.indices { state[i] = state[i] &+ vars[i] }
    }
}
