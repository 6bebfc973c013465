// An upstream DNS server's response, cached in wire format, because its records may be of any type and contain
// compression pointers. Only the parts that differ between clients are rewritten: the ID, the case of the question, the
// remaining TTLs and the EDNS record. No I/O.

/// The sections of a message that have records. The numbers are the positions of their counts in the header, where the
/// count of questions is number 0.
private enum Section {
    static let answer = 1
    static let authority = 2
    static let additional = 3
}

package struct ForwardedAnswer: Hashable, Sendable {
    /// The longest time that an answer is cached. `failureSeconds` is the time for a SERVFAIL.
    package static let secondsMax: UInt32 = 30
    package static let failureSeconds: UInt32 = 5
    private static let headerBytes = 12
    /// The size of the type and class that follow the question's name.
    private static let typeAndClassBytes = 4
    private static let estimatedBytesPerRecord = 100

    /// The response code (`DNSCode`), including its upper bits from the EDNS record.
    package let code: UInt8
    /// The server's answer did not fit into a UDP packet.
    package let isTruncated: Bool
    /// The message without its EDNS record.
    private var bytes: [UInt8]
    /// The records, each with its `Section`.
    private let records: [(section: Int, record: RawRecord)]
    /// The offset in `bytes` at which the question ends and the records begin.
    private let questionEnd: Int
    private let questionType: UInt16

    package static func == (left: Self, right: Self) -> Bool { left.bytes == right.bytes }
    package func hash(into hasher: inout Hasher) { hasher.combine(bytes) }

    /// The approximate memory that the answer takes, in bytes.
    package var size: Int { bytes.count + records.count * Self.estimatedBytesPerRecord }

    /// Decodes an upstream response; nil if it does not answer this question.
    package init?(decoding message: [UInt8], to question: DNSQuestion) {
        guard let answer = Self(whole: message, question) ?? Self.withoutRecords(message, question) else { return nil }
        self = answer
    }

    /// Keeps the usable part of a faulty response, so that no client waits for a time-out. One with unreadable
    /// records counts as truncated, and the client asks again over TCP. An error need not repeat the question.
    private static func withoutRecords(_ message: [UInt8], _ question: DNSQuestion) -> ForwardedAnswer? {
        guard message.count >= headerBytes else { return nil }
        var header: [UInt8] = Array(message[..<6]) + [0, 0, 0, 0, 0, 0]
        if header[4] != 0 || header[5] != 0 {
            header[2] |= UInt8(DNSFlag.truncated >> 8)
            return Self(whole: header + message[headerBytes...], question)
        }
        guard ![DNSCode.noError, DNSCode.nameError].contains(header[3] & UInt8(DNSFlag.codeMask)) else { return nil }
        header[5] = 1
        return Self(whole: header + encodeDNSQuery(id: 0, question)[headerBytes...], question)
    }

    private init?(whole message: [UInt8], _ question: DNSQuestion) {
        questionType = question.type
        do {
            var reader = DNSReader(message)
            _ = try reader.u16()  // The ID.
            let flags = try reader.u16()
            let counts = [try reader.u16(), try reader.u16(), try reader.u16(), try reader.u16()].map(Int.init)
            let isResponseToQuery = (flags & (DNSFlag.response | DNSFlag.opcodeMask)) == DNSFlag.response
            guard isResponseToQuery, counts[0] == 1 else { return nil }
            let echoedQuestion = DNSQuestion(name: try reader.name(), type: try reader.u16(), class: try reader.u16())
            guard echoedQuestion == question else { return nil }
            questionEnd = reader.position
            var decodedRecords: [(section: Int, record: RawRecord)] = []
            // The EDNS record and everything after it are cut off. It has the upper bits of the response code.
            var end = message.count
            var extendedCode: UInt8 = 0
            for section in Section.answer...Section.additional {
                for _ in 0..<counts[section] {
                    let record = try reader.record()
                    if record.type == DNSType.opt {
                        end = min(end, record.start)
                        extendedCode = UInt8(truncatingIfNeeded: record.ttl >> 24)
                    } else if record.start < end {
                        decodedRecords.append((section, record))
                    }
                }
            }
            records = decodedRecords
            code = UInt8(flags & DNSFlag.codeMask) | (extendedCode << 4)
            isTruncated = (flags & DNSFlag.truncated) != 0
            bytes = Array(message[..<min(end, reader.position)])
        } catch {
            return nil
        }
    }

    /// How long the answer may be cached; 0 if not at all (RFC 2308 §5 for negative answers).
    package var secondsToKeep: UInt32 {
        if isTruncated { return 0 }
        if code == DNSCode.serverFailure { return Self.failureSeconds }
        guard code == DNSCode.noError || code == DNSCode.nameError else { return 0 }
        let shortestTTL = records.map(\.record.ttl).min() ?? 0
        // Aliases alone do not answer a question for another type.
        let isAnswered: Bool = records.contains {
            $0.section == Section.answer && ($0.record.type == questionType || questionType == DNSType.any)
        }
        if isAnswered, code == DNSCode.noError { return min(shortestTTL, Self.secondsMax) }
        // A negative answer is cached only with a SOA record, whose last four bytes limit the time.
        let soaEntry = records.first(where: { $0.section == Section.authority && $0.record.type == DNSType.soa })
        guard let soa = soaEntry?.record, soa.data.count >= 4 else { return 0 }
        let minimum = bytes[soa.data].suffix(4).reduce(0) { $0 << 8 | UInt32($1) }
        return min(shortestTTL, minimum, Self.secondsMax)
    }

    /// Encodes the cached answer for one client, with the TTLs reduced by `age` seconds. Records that do not fit into
    /// `bytesMax` are dropped.
    package func encoded(for query: DNSQuery, age: UInt32 = 0, bytesMax: Int) -> [UInt8] {
        let edns = query.ednsRecord(code: code)
        var kept = records.count
        while kept > 0 && length(keeping: kept) + edns.count > bytesMax { kept -= 1 }
        let setsTruncatedFlag = isTruncated || records[kept...].contains { $0.section != Section.additional }
        var out = Array(bytes[..<length(keeping: kept)])
        // The header is six 16-bit words: the ID, the flags, and the four counts.
        var flags: UInt16 = (UInt16(out[2]) << 8) | UInt16(out[3])
        flags &= ~(DNSFlag.truncated | DNSFlag.recursionDesired)
        flags |= DNSFlag.recursionAvailable
        if setsTruncatedFlag { flags |= DNSFlag.truncated }
        if query.recursionDesired { flags |= DNSFlag.recursionDesired }
        Self.setHeaderWord(0, to: query.id, in: &out)
        Self.setHeaderWord(1, to: flags, in: &out)
        for section in Section.answer...Section.additional {
            var count = records[..<kept].count { $0.section == section }
            if section == Section.additional, query.hasEDNS { count += 1 }
            Self.setHeaderWord(2 + section, to: UInt16(truncatingIfNeeded: count), in: &out)
        }
        // Restores the client's own upper and lower case in the question.
        let nameRange = Self.headerBytes..<(questionEnd - Self.typeAndClassBytes)
        if query.nameBytes.count == nameRange.count { out.replaceSubrange(nameRange, with: query.nameBytes) }
        for (_, record) in records[..<kept] {
            let remainingTTL = Self.remaining(record.ttl, age: age)
            // Overwrites the TTL, which is four big-endian bytes.
            for byteIndex in 0..<4 {
                out[record.ttlOffset + byteIndex] = UInt8(truncatingIfNeeded: remainingTTL >> (24 - 8 * byteIndex))
            }
        }
        return out + edns
    }

    /// The TTL for a client. It is capped like the cache's own, so that pods follow a changed name as soon.
    package static func remaining(_ ttl: UInt32, age: UInt32) -> UInt32 { max(min(ttl, secondsMax), age) - age }

    /// The answer with each name's addresses in a random order, since most clients use only the first.
    package func shuffled() -> ForwardedAnswer {
        var result: ForwardedAnswer = self
        for (type, length) in [(DNSType.a, 4), (DNSType.aaaa, 16)] {
            let addresses: [RawRecord] = records.lazy.filter { $0.section == Section.answer }.map(\.record)
                .filter { $0.type == type && $0.data.count == length }
            guard addresses.count > 1 else { continue }
            for ofOneName in Dictionary(grouping: addresses, by: \.owner).values {
                for (place, source) in zip(ofOneName, ofOneName.shuffled()) {
                    result.bytes.replaceSubrange(place.data, with: bytes[source.data])
                }
            }
        }
        return result
    }

    private static func setHeaderWord(_ index: Int, to value: UInt16, in message: inout [UInt8]) {
        message[2 * index] = UInt8(value >> 8)
        message[2 * index + 1] = UInt8(value & 0xff)
    }

    /// The size of the message if it has only its first `kept` records.
    private func length(keeping kept: Int) -> Int {
        kept == 0 ? questionEnd : records[kept - 1].record.data.upperBound
    }

    /// The answer records of the types A, AAAA, CNAME, MX, SRV and TXT, in a form that another message can hold.
    package var answers: [DNSRecord] {
        records.filter { $0.section == Section.answer }.compactMap { _, record in
            let content = Array(bytes[record.data])
            let data: DNSData
            switch record.type {
            case DNSType.a: data = .a(content)
            case DNSType.aaaa: data = .aaaa(content)
            // Kept as raw data, because `.txt` holds only one string and a record may have several.
            case DNSType.txt: data = .other(record.type, content)
            case DNSType.cname:
                var reader = DNSReader(bytes).positioned(record.data.lowerBound)
                do { data = .cname(try reader.name()) } catch { return nil }
            case DNSType.mx, DNSType.srv:
                // Numbers, then a name that may point into this message.
                let numbers: ArraySlice<UInt8> = content.prefix(record.type == DNSType.mx ? 2 : 6)
                var reader = DNSReader(bytes).positioned(record.data.lowerBound + numbers.count)
                var writer = DNSWriter()
                do { writer.name(try reader.name()) } catch { return nil }
                data = .other(record.type, numbers + writer.bytes)
            default: return nil
            }
            return DNSRecord(name: record.owner, secondsToLive: record.ttl, data: data)
        }
    }
}
