// The file format of bbolt, which etcd uses for its data and snapshots. A file consists of pages: two meta pages, then
// one B+ tree per bucket, and a root bucket that lists the others. Numbers are little-endian.

import KVReplica

/// The sizes, flags and offsets of the format.
enum BoltFormat {
    static let pageBytes = 4096
    static let pageHeaderBytes = 16
    /// The size of one entry of the table that follows a page's header. Keys and values come after that table.
    static let elementBytes = 16
    /// The size of a bucket's header: its root page and its sequence number.
    static let bucketBytes = 16
    /// Pages 0 and 1 are the meta pages.
    static let firstDataPage: UInt64 = 2
    static let magic: UInt32 = 0xED0C_DAED
    static let version: UInt32 = 2
    // The types of pages, in the flags of a page's header.
    static let branchFlag: UInt16 = 0x01
    static let leafFlag: UInt16 = 0x02
    static let metaFlag: UInt16 = 0x04
    /// The flag of a leaf element whose value is a bucket.
    static let bucketElement: UInt32 = 0x01
    /// The free pages are not listed: a program that opens the file finds them itself.
    static let noFreelist = UInt64.max
    /// Size of a meta page without its checksum.
    static let metaBytes = 56
    /// A deeper tree is malformed.
    static let depthMax = 40

    /// Byte offsets in a page's header.
    enum HeaderOffset {
        static let pageID = 0
        static let flags = 8
        static let elementCount = 10
        static let overflowPages = 12
    }

    /// Byte offsets in an element of a leaf page, or (`childPage`) of a branch page.
    enum ElementOffset {
        static let flags = 0
        /// The distance from the element to its key.
        static let position = 4
        static let keySize = 8
        static let valueSize = 12
        static let childPage = 8
    }

    /// Byte offsets in a meta page, counted from the end of the page's header.
    enum MetaOffset {
        static let magic = 0
        static let version = 4
        static let pageSize = 8
        static let rootPage = 16
        static let transactionID = 48
    }

    static func checksum(_ bytes: some Sequence<UInt8>) -> UInt64 { fnv64(bytes) }
}

/// Why a file is not a database of this kind, or could not be written.
package struct BoltError: Error, Hashable, Sendable, CustomStringConvertible {
    package let description: String
    init(_ description: String) { self.description = description }
}
