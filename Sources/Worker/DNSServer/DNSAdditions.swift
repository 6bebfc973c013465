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
        for words in Self.entries(annotations["tern.local/hosts"]) {
            let names: [DNSName] = words.dropFirst().compactMap { DNSName($0) }
            guard let address = IPAddress(words[0]), !names.isEmpty, names.count == words.count - 1 else {
                malformed.append(words.joined(separator: " "))
                continue
            }
            for name in names { hosts[name, default: []].append(address) }
        }
        for words in Self.entries(annotations["tern.local/stub-domains"]) {
            guard let domain = DNSName(words[0]), words.count > 1, words.dropFirst().allSatisfy(Self.isServer) else {
                malformed.append(words.joined(separator: " "))
                continue
            }
            stubDomains[domain, default: []] += words.dropFirst()
        }
    }

    /// The words of each entry. Entries end at a line break or a semicolon.
    private static func entries(_ text: String?) -> [[String]] {
        (text ?? "").split(byte: "\n").flatMap { $0.split(byte: ";") }.map { entry in
            entry.split { $0.isWhitespace }.map { String($0) }
        }.filter { !$0.isEmpty }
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
