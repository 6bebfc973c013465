// DNS messages (RFC 1035 §4, EDNS RFC 6891): decoded from and encoded to bytes. No I/O. Malformed input is an error,
// never a trap: every length is checked, a compression pointer must point backwards, and the number of records is
// bounded by the bytes.

/// Why bytes are not a DNS message.
package enum DNSError: Error, Sendable, Hashable {
    case truncated
    case badName
    case badPointer
}

package enum DNSType {
    package static let a: UInt16 = 1
    package static let ns: UInt16 = 2
    package static let cname: UInt16 = 5
    package static let soa: UInt16 = 6
    package static let ptr: UInt16 = 12
    package static let txt: UInt16 = 16
    package static let aaaa: UInt16 = 28
    package static let srv: UInt16 = 33
    package static let opt: UInt16 = 41
    package static let any: UInt16 = 255
}

package enum DNSCode {
    package static let noError: UInt8 = 0
    package static let formatError: UInt8 = 1
    package static let serverFailure: UInt8 = 2
    package static let nameError: UInt8 = 3
    package static let notImplemented: UInt8 = 4
    package static let refused: UInt8 = 5
    /// An extended code: its upper bits are in the EDNS record.
    package static let badVersion: UInt8 = 16
}

package struct DNSQuestion: Hashable, Sendable {
    package var name: DNSName
    package var type: UInt16
    package var `class`: UInt16

    package init(name: DNSName, type: UInt16, class: UInt16 = 1) {
        self.name = name
        self.type = type
        self.class = `class`
    }
}

/// A record's data in the types that are answered here.
package enum DNSData: Hashable, Sendable {
    case a([UInt8])
    case aaaa([UInt8])
    case cname(DNSName)
    case ptr(DNSName)
    case srv(priority: UInt16, weight: UInt16, port: UInt16, target: DNSName)
    case txt(String)
    case ns(DNSName)
    /// Any other record type, with its data as received. The data must not contain compressed names.
    case other(UInt16, [UInt8])
    case soa(primary: DNSName, mailbox: DNSName, serial: UInt32, minimumSeconds: UInt32)

    package var type: UInt16 {
        switch self {
        case .a: DNSType.a
        case .aaaa: DNSType.aaaa
        case .cname: DNSType.cname
        case .ptr: DNSType.ptr
        case .srv: DNSType.srv
        case .txt: DNSType.txt
        case .ns: DNSType.ns
        case .other(let type, _): type
        case .soa: DNSType.soa
        }
    }
}

package struct DNSRecord: Hashable, Sendable {
    package var name: DNSName
    package var secondsToLive: UInt32
    package var data: DNSData

    package init(name: DNSName, secondsToLive: UInt32, data: DNSData) {
        self.name = name
        self.secondsToLive = secondsToLive
        self.data = data
    }
}

/// The parts of a query that a server needs.
package struct DNSQuery: Hashable, Sendable {
    package var id: UInt16
    package var isResponse: Bool
    package var opcode: UInt8
    package var recursionDesired: Bool
    /// The client checks signatures itself (CD).
    package var checkingDisabled: Bool
    package var question: DNSQuestion
    /// The question's name as received, because clients compare its case with that of their query.
    var nameBytes: [UInt8]
    /// The largest answer that the client accepts over UDP: 512 bytes without EDNS.
    package var udpBytesMax: Int
    package var hasEDNS: Bool
    package var ednsVersion: UInt8
    /// The client wants signatures (DO).
    package var wantsSignatures: Bool

    /// Decodes a query. Throws unless the message has exactly one question.
    package init(decoding bytes: [UInt8]) throws(DNSError) {
        var reader = DNSReader(bytes)
        id = try reader.u16()
        let flags = try reader.u16()
        isResponse = flags & 0x8000 != 0
        opcode = UInt8(flags >> 11 & 0xf)
        recursionDesired = flags & 0x0100 != 0
        checkingDisabled = flags & 0x0010 != 0
        let counts = (try reader.u16(), try reader.u16(), try reader.u16(), try reader.u16())
        guard counts.0 == 1 else { throw .badName }
        let start = reader.position
        let name = try reader.name()
        nameBytes = Array(bytes[start..<reader.position])
        question = DNSQuestion(name: name, type: try reader.u16(), class: try reader.u16())
        udpBytesMax = 512
        (hasEDNS, ednsVersion, wantsSignatures) = (false, 0, false)
        for _ in 0..<(Int(counts.1) + Int(counts.2) + Int(counts.3)) {
            let record = try reader.record()
            guard record.type == DNSType.opt else { continue }
            guard !hasEDNS else { throw .badName }
            hasEDNS = true
            udpBytesMax = min(max(Int(record.class), 512), 4096)
            ednsVersion = UInt8(record.seconds >> 16 & 0xff)
            wantsSignatures = record.seconds & 0x8000 != 0
        }
    }

    /// Encodes the OPT record of the response; empty if the query had none. `code` is the full response code, whose
    /// upper bits go into this record.
    func ednsRecord(code: UInt8) -> [UInt8] {
        hasEDNS ? [0, 0, 41, 0x10, 0, code >> 4, 0, wantsSignatures ? 0x80 : 0, 0, 0, 0] : []
    }
}

/// An answer.
package struct DNSResponse: Hashable, Sendable {
    package var code: UInt8
    package var isAuthoritative: Bool
    package var answers: [DNSRecord]
    package var authority: [DNSRecord]
    /// Records that the client will probably ask for next; left out when there is no room.
    package var additional: [DNSRecord]

    package init(
        code: UInt8 = DNSCode.noError, isAuthoritative: Bool = true, answers: [DNSRecord] = [],
        authority: [DNSRecord] = [], additional: [DNSRecord] = []
    ) {
        self.code = code
        self.isAuthoritative = isAuthoritative
        self.answers = answers
        self.authority = authority
        self.additional = additional
    }

    /// Encodes the response to `query`. If it exceeds `bytesMax`, records are dropped from the end, and the truncation
    /// flag (TC) is set if an answer record is among them.
    package func encoded(for query: DNSQuery, bytesMax: Int) -> [UInt8] {
        let whole = encode(query, answers: answers[...], authority, additional)
        if whole.count <= bytesMax { return whole }
        var kept = answers.count
        while true {
            let bytes = encode(query, answers: answers.prefix(kept), kept == answers.count ? authority : [], [])
            if bytes.count <= bytesMax || kept == 0 { return bytes }
            kept = min(kept - 1, kept * bytesMax / bytes.count)
        }
    }

    private func encode(
        _ query: DNSQuery, answers kept: ArraySlice<DNSRecord>, _ authority: [DNSRecord], _ additional: [DNSRecord]
    ) -> [UInt8] {
        var writer = DNSWriter()
        writer.u16(query.id)
        var flags: UInt16 = 0x8000 | UInt16(query.opcode) << 11 | UInt16(code & 0xf) | 0x0080
        if isAuthoritative { flags |= 0x0400 }
        if kept.count < answers.count { flags |= 0x0200 }
        if query.recursionDesired { flags |= 0x0100 }
        if query.checkingDisabled { flags |= 0x0010 }
        writer.u16(flags)
        for count in [1, kept.count, authority.count, additional.count + (query.hasEDNS ? 1 : 0)] {
            writer.u16(UInt16(clamping: count))
        }
        writer.question(query)
        for record in kept { writer.record(record) }
        for record in authority { writer.record(record) }
        for record in additional { writer.record(record) }
        return writer.bytes + query.ednsRecord(code: code)
    }
}

/// A query of our own, as the forwarder and tests send it.
package func encodeDNSQuery(id: UInt16, _ question: DNSQuestion) -> [UInt8] {
    var writer = DNSWriter()
    for value: UInt16 in [id, 0x0100, 1, 0, 0, 0] { writer.u16(value) }
    writer.name(question.name)
    writer.u16(question.type)
    writer.u16(question.class)
    return writer.bytes
}

/// Encodes a query on behalf of a client: with the client's flags, but without its options (cookies, its subnet).
package func encodeDNSQuery(id: UInt16, _ question: DNSQuestion, onBehalfOf query: DNSQuery) -> [UInt8] {
    var bytes = encodeDNSQuery(id: id, question)
    if query.checkingDisabled { bytes[3] |= 0x10 }
    guard query.hasEDNS else { return bytes }
    bytes[11] = 1
    // Advertises a UDP payload size of 1,232 bytes, which avoids IP fragmentation.
    return bytes + [0, 0, 41, 0x04, 0xd0, 0, 0, query.wantsSignatures ? 0x80 : 0, 0, 0, 0]
}
