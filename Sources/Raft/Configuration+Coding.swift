// Binary encoding of a Raft configuration. It uses the oldest of three format versions that can express the value.

extension Configuration {
    /// Encodes a format version, then little-endian lists of (count, IDs): voters, outgoing voters and learners.
    /// Version 2 adds the former members, and version 3 adds the witness as a list of one.
    package func encode() -> [UInt8] {
        var lists = [voters, outgoing, learners]
        if !former.isEmpty || witness != nil { lists.append(former) }
        if let witness { lists.append([witness]) }
        let version = UInt8(lists.count - 2)  // Three lists are version 1, and each further list adds 1.
        var bytes: [UInt8] = [version]
        for list in lists {
            bytes.append(UInt8(truncatingIfNeeded: list.count))
            for peer in list {
                for shift in stride(from: 0, to: 64, by: 8) {
                    bytes.append(UInt8(truncatingIfNeeded: peer.rawValue >> UInt64(shift)))
                }
            }
        }
        return bytes
    }

    /// Decodes a configuration; nil if the bytes are malformed.
    package init?(decoding bytes: [UInt8]) {
        var rest = bytes[...]
        guard let version = rest.popFirst(), (1...3).contains(version) else { return nil }
        var lists: [[PeerID]] = []
        for _ in 0..<3 {
            guard let list = Configuration.decodeList(&rest, Configuration.peersMax) else { return nil }
            lists.append(list)
        }
        let (voters, outgoing, learners) = (lists[0], lists[1], lists[2])
        guard !voters.isEmpty else { return nil }
        var formerMembers: [PeerID] = [], witnesses: [PeerID] = []
        if version >= 2 {
            guard let list = Configuration.decodeList(&rest, Configuration.formerMax) else { return nil }
            formerMembers = list
        }
        if version >= 3 {
            guard let list = Configuration.decodeList(&rest, 1), !list.isEmpty else { return nil }
            witnesses = list
        }
        self.init(voters: voters, outgoing: outgoing, learners: learners, witness: witnesses.first)
        former = formerMembers
        // The initializer drops a witness that is in none of the lists; such bytes are malformed.
        guard rest.isEmpty, witness == witnesses.first else { return nil }
    }

    /// Consumes a count byte and that many 8-byte IDs; nil if bytes are missing or the count exceeds `max`.
    private static func decodeList(_ rest: inout ArraySlice<UInt8>, _ max: Int) -> [PeerID]? {
        guard let count = rest.popFirst(), Int(count) <= max, rest.count >= Int(count) * 8 else { return nil }
        var list: [PeerID] = []
        for _ in 0..<count {
            var value: UInt64 = 0
            for (position, byte) in rest.prefix(8).enumerated() { value |= UInt64(byte) << UInt64(position * 8) }
            rest = rest.dropFirst(8)
            list.append(PeerID(value))
        }
        return list
    }
}
