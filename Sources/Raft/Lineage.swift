// The leaderships that a log has passed through, which identify its history (docs/decisions/0060).
//
// Peers that start from old copies of their disks can use a term twice, so an index and a term do not tell two
// histories apart. Each leader therefore draws a nonce, and writes the lineage of its log into its first entry.
// Earlier releases ignore the data of that entry, and write none.

/// The latest leaderships of a log, oldest first and without gaps.
package struct Lineage: Hashable, Sendable {
    /// One leadership. Its entries reach from `start` to the next link's start.
    struct Link: Hashable, Sendable {
        /// The first entry of the term, or the earliest one that is known.
        var start: EntryID
        /// The leader's random number; 0 if it is not known.
        var nonce: UInt64

        /// Whether both links are known to be different leaderships.
        func differs(from other: Link) -> Bool {
            start.term != other.start.term || (nonce != 0 && other.nonce != 0 && nonce != other.nonce)
        }
    }

    /// The limit on the links. Older ones are dropped, and nothing is known of their entries then.
    package static let linksMax = 64
    private(set) var links: [Link] = []

    /// A lineage of which nothing is known.
    package init() {}

    /// The leadership that created the entry at `index`; nil if that entry is older than all links.
    func link(at index: LogIndex) -> Link? { links.last { $0.start.index <= index } }

    mutating func add(_ link: Link) {
        links.append(link)
        if links.count > Self.linksMax { links.removeFirst() }
    }

    /// Continues the lineage with the log's next entry.
    mutating func extend(by entry: Entry) {
        guard entry.term != links.last?.start.term else { return }
        let nonce = Lineage(of: entry)?.links.last?.nonce ?? 0
        add(Link(start: EntryID(index: entry.index, term: entry.term), nonce: nonce))
    }

    /// Whether this is the lineage of a log with that entry. Terms never fall, so no leadership can be missing.
    func leads(to id: EntryID) -> Bool { link(at: id.index)?.start.term == id.term }

    /// The lineage of a log that ends with `last`. If this one does not lead to that entry, only its term is known.
    func ending(with last: EntryID) -> Lineage {
        var result = Lineage()
        if leads(to: last) {
            result.links = links.filter { $0.start.index <= last.index }
        } else if last.index > .zero {
            result.links = [Link(start: last, nonce: 0)]
        }
        return result
    }
}

extension Lineage {
    private static let version: UInt8 = 1
    private static let linkBytes = 24

    /// The lineage that a leader's first entry carries; nil for any other entry.
    init?(of entry: Entry) {
        guard entry.kind == .empty else { return nil }
        self.init(decoding: entry.data)
        guard links.last?.start == EntryID(index: entry.index, term: entry.term) else { return nil }
    }

    /// Encodes a version, then the index, term and nonce of each link as little-endian words.
    package func encode() -> [UInt8] {
        var bytes = [Self.version]
        for word in links.flatMap({ [$0.start.index.rawValue, $0.start.term.rawValue, $0.nonce] }) {
            withUnsafeBytes(of: word.littleEndian) { bytes += $0 }
        }
        return bytes
    }

    /// Decodes a lineage; nil if the bytes are malformed.
    package init?(decoding bytes: [UInt8]) {
        guard bytes.first == Self.version, (bytes.count - 1) % Self.linkBytes == 0,
            bytes.count / Self.linkBytes <= Self.linksMax
        else { return nil }
        func word(at offset: Int) -> UInt64 { bytes[offset..<offset + 8].reversed().reduce(0) { $0 << 8 | UInt64($1) } }
        for offset in stride(from: 1, to: bytes.count, by: Self.linkBytes) {
            let start = EntryID(index: LogIndex(word(at: offset)), term: Term(word(at: offset + 8)))
            if let last = links.last?.start, last.index >= start.index || last.term >= start.term { return nil }
            links.append(Link(start: start, nonce: word(at: offset + 16)))
        }
    }
}
