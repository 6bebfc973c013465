// An upstream DNS server's response, cached in wire format, because its records may be of any type and contain
// compression pointers. Only the parts that differ between clients are rewritten: the ID, the case of the question, the
// remaining TTLs and the EDNS record. No I/O.

package struct ForwardedAnswer: Hashable, Sendable {
    /// The longest time that an answer is cached. `failureSeconds` is the time for a SERVFAIL.
    package static let secondsMax: UInt32 = 30
    package static let failureSeconds: UInt32 = 5

    package let code: UInt8
    /// The server's answer did not fit into a UDP packet.
    package let isTruncated: Bool
    /// The message without its EDNS record.
    private let bytes: [UInt8]
    /// The records, each with its section (1 answer, 2 authority, 3 additional).
    private let records: [(section: Int, record: RawRecord)]
    private let questionEnd: Int

    package static func == (left: Self, right: Self) -> Bool { left.bytes == right.bytes }
    package func hash(into hasher: inout Hasher) { hasher.combine(bytes) }

    /// The approximate memory that the answer takes, in bytes.
    package var size: Int { bytes.count + records.count * 100 }

    /// Decodes an upstream response; nil if it does not answer this question.
    package init?(decoding message: [UInt8], to question: DNSQuestion) {
        do {
            var reader = DNSReader(message)
            _ = try reader.u16()
            let flags = try reader.u16()
            let counts = [try reader.u16(), try reader.u16(), try reader.u16(), try reader.u16()].map(Int.init)
            guard flags & 0xf800 == 0x8000, counts[0] == 1 else { return nil }
            let asked = DNSQuestion(name: try reader.name(), type: try reader.u16(), class: try reader.u16())
            guard asked == question else { return nil }
            questionEnd = reader.position
            var (found, end, upper): ([(Int, RawRecord)], Int, UInt8) = ([], message.count, 0)
            for section in 1...3 {
                for _ in 0..<counts[section] {
                    let record = try reader.record()
                    if record.type == DNSType.opt {
                        (end, upper) = (min(end, record.start), UInt8(truncatingIfNeeded: record.seconds >> 24))
                    } else if record.start < end {
                        found.append((section, record))
                    }
                }
            }
            records = found
            code = UInt8(flags & 0xf) | upper << 4
            isTruncated = flags & 0x0200 != 0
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
        let least = records.map(\.record.seconds).min() ?? 0
        guard !records.contains(where: { $0.section == 1 }) else { return min(least, Self.secondsMax) }
        guard let authority = records.first(where: { $0.section == 2 && $0.record.type == DNSType.soa })?.record,
            authority.data.count >= 4
        else { return 0 }
        let minimum = bytes[authority.data].suffix(4).reduce(0) { $0 << 8 | UInt32($1) }
        return min(least, minimum, Self.secondsMax)
    }

    /// Encodes the cached answer for one client, with the TTLs reduced by `age` seconds. Records that do not fit into
    /// `bytesMax` are dropped.
    package func encoded(for query: DNSQuery, age: UInt32 = 0, bytesMax: Int) -> [UInt8] {
        let edns = query.ednsRecord(code: code)
        var kept = records.count
        while kept > 0 && end(of: kept) + edns.count > bytesMax { kept -= 1 }
        let isCut = isTruncated || records[kept...].contains { $0.section < 3 }
        var out = Array(bytes[..<end(of: kept)])
        (out[0], out[1]) = (UInt8(query.id >> 8), UInt8(query.id & 0xff))
        out[2] = out[2] & 0xfc | (isCut ? 2 : 0) | (query.recursionDesired ? 1 : 0)
        out[3] |= 0x80
        for section in 1...3 {
            let count = records[..<kept].count { $0.section == section } + (section == 3 && query.hasEDNS ? 1 : 0)
            (out[4 + 2 * section], out[5 + 2 * section]) = (UInt8(count >> 8 & 0xff), UInt8(count & 0xff))
        }
        if query.nameBytes.count == questionEnd - 16 {
            out.replaceSubrange(12..<questionEnd - 4, with: query.nameBytes)
        }
        for (_, record) in records[..<kept] {
            let left = record.seconds > age ? record.seconds - age : 0
            for at in 0..<4 { out[record.secondsAt + at] = UInt8(truncatingIfNeeded: left >> (24 - 8 * at)) }
        }
        return out + edns
    }

    private func end(of kept: Int) -> Int { kept == 0 ? questionEnd : records[kept - 1].record.data.upperBound }

    /// The answer records of the types that are valid on their own: A, AAAA, CNAME and TXT.
    package var answers: [DNSRecord] {
        records.filter { $0.section == 1 }.compactMap { _, record in
            let content = Array(bytes[record.data])
            let data: DNSData
            switch record.type {
            case DNSType.a: data = .a(content)
            case DNSType.aaaa: data = .aaaa(content)
            case DNSType.txt: data = .other(record.type, content)
            case DNSType.cname:
                var reader = DNSReader(bytes).at(record.data.lowerBound)
                do { data = .cname(try reader.name()) } catch { return nil }
            default: return nil
            }
            return DNSRecord(name: record.owner, secondsToLive: record.seconds, data: data)
        }
    }
}
