// DNS messages (RFC 1035 §4, EDNS RFC 6891): decoded from and encoded to bytes. No I/O. Malformed input is an error,
// never a trap: every length is checked, a compression pointer must point backwards, and the number of records is
// bounded by the bytes.

/// Why bytes are not a DNS message.
package enum DNSError: Error, Sendable, Hashable {
    case truncated
    /// An invalid name; also a query without exactly one question, or with two EDNS records.
    case badName
    case badPointer
}

/// The record types.
package enum DNSType {
    package static let a: UInt16 = 1
    package static let ns: UInt16 = 2
    package static let cname: UInt16 = 5
    package static let soa: UInt16 = 6
    package static let ptr: UInt16 = 12
    package static let mx: UInt16 = 15
    package static let txt: UInt16 = 16
    package static let aaaa: UInt16 = 28
    package static let srv: UInt16 = 33
    package static let opt: UInt16 = 41
    package static let any: UInt16 = 255
}

enum DNSClass {
    static let internet: UInt16 = 1
}

/// The bits in the second 16-bit word of a message's header.
enum DNSFlag {
    static let response: UInt16 = 0x8000
    static let opcodeMask: UInt16 = 0x7800
    static let opcodeShift: UInt16 = 11
    static let authoritative: UInt16 = 0x0400
    static let truncated: UInt16 = 0x0200
    static let recursionDesired: UInt16 = 0x0100
    static let recursionAvailable: UInt16 = 0x0080
    static let authenticData: UInt16 = 0x0020
    static let checkingDisabled: UInt16 = 0x0010
    static let codeMask: UInt16 = 0x000f
}

/// The EDNS (OPT) record of RFC 6891 §6.1.
private enum EDNS {
    /// The UDP payload size that a client without EDNS accepts.
    static let udpBytesMin = 512
    static let udpBytesMax = 4096
    /// The payload size that is advertised to upstream servers. It avoids IP fragmentation.
    static let upstreamUDPBytes = 1232
    /// The DO bit in the record's TTL field.
    static let wantsSignaturesFlag: UInt32 = 0x8000

    /// Encodes a record without options. `extendedCode` is the upper bits of the response code.
    static func record(udpBytes: Int, extendedCode: UInt8, wantsSignatures: Bool) -> [UInt8] {
        let sizeHigh = UInt8(udpBytes >> 8)
        let sizeLow = UInt8(udpBytes & 0xff)
        let flagsHigh: UInt8 = wantsSignatures ? UInt8(wantsSignaturesFlag >> 8) : 0
        // The root name, the type (2 bytes), the size (2), the code, the version, the flags (2), the data length (2).
        return [0, 0, UInt8(DNSType.opt), sizeHigh, sizeLow, extendedCode, 0, flagsHigh, 0, 0, 0]
    }
}

/// The response codes.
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
    /// Any other record type, by its number, with its data as received. The data must not contain compressed names.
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
    /// The client wants to know whether the server has checked signatures (AD).
    package var wantsAuthenticity: Bool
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
        isResponse = (flags & DNSFlag.response) != 0
        opcode = UInt8((flags & DNSFlag.opcodeMask) >> DNSFlag.opcodeShift)
        recursionDesired = (flags & DNSFlag.recursionDesired) != 0
        checkingDisabled = (flags & DNSFlag.checkingDisabled) != 0
        wantsAuthenticity = (flags & DNSFlag.authenticData) != 0
        let questionCount = try reader.u16()
        let answerCount = Int(try reader.u16())
        let authorityCount = Int(try reader.u16())
        let additionalCount = Int(try reader.u16())
        guard questionCount == 1 else { throw .badName }
        let start = reader.position
        let name = try reader.name()
        nameBytes = Array(bytes[start..<reader.position])
        question = DNSQuestion(name: name, type: try reader.u16(), class: try reader.u16())
        udpBytesMax = EDNS.udpBytesMin
        (hasEDNS, ednsVersion, wantsSignatures) = (false, 0, false)
        for _ in 0..<(answerCount + authorityCount + additionalCount) {
            let record = try reader.record()
            guard record.type == DNSType.opt else { continue }
            guard !hasEDNS else { throw .badName }
            hasEDNS = true
            // An OPT record has the payload size in its class field, and the version and flags in its TTL field.
            udpBytesMax = min(max(Int(record.class), EDNS.udpBytesMin), EDNS.udpBytesMax)
            ednsVersion = UInt8((record.ttl >> 16) & 0xff)
            wantsSignatures = (record.ttl & EDNS.wantsSignaturesFlag) != 0
        }
    }

    /// Encodes the OPT record of the response; empty if the query had none. `code` is the full response code, whose
    /// upper bits go into this record.
    func ednsRecord(code: UInt8) -> [UInt8] {
        guard hasEDNS else { return [] }
        return EDNS.record(udpBytes: EDNS.udpBytesMax, extendedCode: code >> 4, wantsSignatures: wantsSignatures)
    }
}

/// A response that this server composes itself.
package struct DNSResponse: Hashable, Sendable {
    package var code: UInt8
    package var isAuthoritative: Bool
    package var answers: [DNSRecord]
    package var authority: [DNSRecord]
    /// Records that the client will probably ask for next; left out when there is no room.
    package var additional: [DNSRecord]
    /// Whether `answers` lacks records that a query over TCP would get.
    package var isTruncated: Bool = false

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
            // Estimates how many records fit, and drops at least one.
            kept = min(kept - 1, kept * bytesMax / bytes.count)
        }
    }

    private func encode(
        _ query: DNSQuery, answers kept: ArraySlice<DNSRecord>, _ authority: [DNSRecord], _ additional: [DNSRecord]
    ) -> [UInt8] {
        var writer = DNSWriter()
        writer.u16(query.id)
        var flags = DNSFlag.response | DNSFlag.recursionAvailable
        flags |= UInt16(query.opcode) << DNSFlag.opcodeShift
        flags |= UInt16(code) & DNSFlag.codeMask
        if isAuthoritative { flags |= DNSFlag.authoritative }
        if isTruncated || kept.count < answers.count { flags |= DNSFlag.truncated }
        if query.recursionDesired { flags |= DNSFlag.recursionDesired }
        if query.checkingDisabled { flags |= DNSFlag.checkingDisabled }
        writer.u16(flags)
        // The counts of questions, answers, authority records and additional records.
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

/// Encodes a recursive query without EDNS.
package func encodeDNSQuery(id: UInt16, _ question: DNSQuestion) -> [UInt8] {
    var writer = DNSWriter()
    // The header: ID, flags, one question, and no records in the three sections.
    for value: UInt16 in [id, DNSFlag.recursionDesired, 1, 0, 0, 0] { writer.u16(value) }
    writer.name(question.name)
    writer.u16(question.type)
    writer.u16(question.class)
    return writer.bytes
}

/// Encodes a query on behalf of a client: with the client's flags, but without its options (cookies, its subnet).
package func encodeDNSQuery(id: UInt16, _ question: DNSQuestion, onBehalfOf query: DNSQuery) -> [UInt8] {
    var bytes = encodeDNSQuery(id: id, question)
    // The offsets of the low bytes of two header fields.
    let flagsOffset = 3
    let additionalCountOffset = 11
    if query.checkingDisabled { bytes[flagsOffset] |= UInt8(DNSFlag.checkingDisabled) }
    if query.wantsAuthenticity { bytes[flagsOffset] |= UInt8(DNSFlag.authenticData) }
    guard query.hasEDNS else { return bytes }
    bytes[additionalCountOffset] = 1
    return bytes + EDNS.record(udpBytes: EDNS.upstreamUDPBytes, extendedCode: 0, wantsSignatures: query.wantsSignatures)
}
