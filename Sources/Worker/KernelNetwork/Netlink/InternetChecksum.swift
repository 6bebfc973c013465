// The checksum of IP headers and of what they carry (RFC 1071). No I/O.
import API

enum InternetChecksum {
    /// The checksum of `bytes`. It is 0 if they already contain their correct checksum.
    static func of(_ bytes: [UInt8]) -> UInt16 {
        let padded = bytes + (bytes.count % 2 == 0 ? [] : [0])
        var sum = stride(from: 0, to: padded.count, by: 2).reduce(UInt32(0)) {
            $0 + (UInt32(padded[$1]) << 8 | UInt32(padded[$1 + 1]))
        }
        // Fold the carries back into the lower 16 bits.
        while sum > 0xffff { sum = (sum >> 16) + (sum & 0xffff) }
        return ~UInt16(sum)
    }

    /// The checksum of a payload with its pseudo header. One layout serves both families, because the IPv4 and IPv6
    /// pseudo headers (RFC 9293 §3.1, RFC 8200 §8.1) have the same sum.
    static func of(
        _ body: [UInt8], from source: IPAddress, to destination: IPAddress, protocol number: UInt8
    ) -> UInt16 {
        let length: [UInt8] = [0, 0, UInt8(body.count >> 8), UInt8(body.count & 0xff)]
        let nextHeader: [UInt8] = [0, 0, 0, number]
        let pseudoHeader = source.bytes + destination.bytes + length + nextHeader
        return of(pseudoHeader + body)
    }
}
