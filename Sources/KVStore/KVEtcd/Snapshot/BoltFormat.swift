// The file format of bbolt, which etcd uses for its data and snapshots. A file consists of pages: two meta pages, then
// one B+ tree per bucket, and a root bucket that lists the others. Numbers are little-endian.

import KVReplica

/// Numbers of the layout.
enum BoltFormat {
    static let pageBytes = 4096
    static let pageHeaderBytes = 16
    static let elementBytes = 16
    static let bucketBytes = 16
    static let magic: UInt32 = 0xED0C_DAED
    static let version: UInt32 = 2
    static let branchFlag: UInt16 = 0x01
    static let leafFlag: UInt16 = 0x02
    static let metaFlag: UInt16 = 0x04
    static let bucketElement: UInt32 = 0x01
    /// The free pages are not listed: a program that opens the file finds them itself.
    static let noFreelist = UInt64.max
    /// Size of a meta page without its checksum.
    static let metaBytes = 56
    /// A deeper tree is malformed.
    static let depthMax = 40

    static func checksum(_ bytes: some Sequence<UInt8>) -> UInt64 { fnv64(bytes) }
}

/// Why a file is not a database of this kind, or could not be written.
package struct BoltError: Error, Hashable, Sendable, CustomStringConvertible {
    package let description: String
    init(_ description: String) { self.description = description }
}
