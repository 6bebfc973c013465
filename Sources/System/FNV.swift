// 64-bit FNV-1a: a hash that is the same in every process and release, unlike Swift's own.

@usableFromInline
package enum FNV {
    /// The hash of no bytes (FNV's offset basis).
    @inlinable package static var empty: UInt64 { 0xcbf2_9ce4_8422_2325 }

    /// Hashes `bytes`. Pass an earlier result as `hash` to continue it.
    @inlinable
    package static func hash(_ bytes: some Sequence<UInt8>, after hash: UInt64 = empty) -> UInt64 {
        bytes.reduce(hash) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
    }
}
