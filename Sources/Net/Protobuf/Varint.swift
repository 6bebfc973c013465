// Protobuf's integers: seven bits in a byte, the lowest first. A byte's top bit says that another one follows.

@usableFromInline
package enum Varint {
    /// The number of bytes that `write` gives.
    @inlinable @inline(__always)
    package static func size(_ value: UInt64) -> Int { max(1, (UInt64.bitWidth - value.leadingZeroBitCount + 6) / 7) }

    @inlinable @inline(__always)
    package static func write(_ value: UInt64, to put: (UInt8) -> Void) {
        var rest: UInt64 = value
        while rest >= 0x80 {
            put(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        put(UInt8(truncatingIfNeeded: rest))
    }
}
