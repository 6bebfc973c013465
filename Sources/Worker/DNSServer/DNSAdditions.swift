// An operator's host entries and stub domains, from two annotations of the Service `kube-dns`. No I/O.
import API
import NetDNS

package struct DNSAdditions: Sendable, Equatable {
    private static let secondsToLive: UInt32 = 30
    private var hosts: [DNSName: [IPAddress]] = [:]
    /// The servers of each domain, as addresses with `#port`.
    private(set) var stubDomains: [DNSName: [String]] = [:]
    /// The entries that are left out because they cannot be read.
    package private(set) var malformed: [String] = []

    package init(annotations: [String: String] = [:]) {
        for words in Self.entries(annotations["tern.local/hosts"], hasPorts: false) {
            let names: [DNSName] = words.dropFirst().compactMap { DNSName($0) }
            guard let address = IPAddress(words[0]), !names.isEmpty, names.count == words.count - 1 else {
                malformed.append(words.joined(separator: " "))
                continue
            }
            for name in names { hosts[name, default: []].append(address) }
        }
        for words in Self.entries(annotations["tern.local/stub-domains"], hasPorts: true) {
            guard let domain = DNSName(words[0]), words.count > 1, words.dropFirst().allSatisfy(Self.isServer) else {
                malformed.append(words.joined(separator: " "))
                continue
            }
            stubDomains[domain, default: []] += words.dropFirst()
        }
    }

    /// The words of each entry. Entries end at LF, CR or a semicolon.
    private static func entries(_ text: String?, hasPorts: Bool) -> [[String]] {
        let lines: [Substring] = (text ?? "").split(byte: "\n").flatMap { $0.split(byte: "\r") }
        return lines.flatMap { withoutComment($0, hasPorts: hasPorts).split(byte: ";") }.map { entry in
            entry.split { $0.isWhitespace }.map { String($0) }
        }.filter { !$0.isEmpty }
    }

    /// The line up to its first `#`. With `hasPorts`, a `#` inside a word and before a digit begins a port instead.
    private static func withoutComment(_ line: Substring, hasPorts: Bool) -> String {
        let bytes: [UInt8] = Array(line.utf8)
        func beginsPort(_ at: Int) -> Bool {
            hasPorts && at > 0 && at + 1 < bytes.count && !" \t;".utf8.contains(bytes[at - 1])
                && "0123456789".utf8.contains(bytes[at + 1])
        }
        let end: Int = bytes.indices.first { bytes[$0] == UInt8(ascii: "#") && !beginsPort($0) } ?? bytes.count
        return String(decoding: bytes[..<end], as: UTF8.self)
    }

    private static func isServer(_ text: String) -> Bool {
        let parts: [Substring] = text.split(byte: "#", maxSplits: 1, omittingEmptySubsequences: false)
        return IPAddress(parts[0]) != nil && parts.dropFirst().allSatisfy { UInt16($0) != nil }
    }

    /// The records of a host entry, which may be none of this type; nil for another name.
    package func records(for question: DNSQuestion) -> [DNSRecord]? {
        hosts[question.name]?.filter { question.type == ($0.family == .v4 ? DNSType.a : DNSType.aaaa) }.map {
            DNSRecord(
                name: question.name, secondsToLive: Self.secondsToLive,
                data: $0.family == .v4 ? .a($0.bytes) : .aaaa($0.bytes))
        }
    }
}
