// Enforces a CA certificate's path length and name constraints (RFC 5280 §4.2.1.9, §4.2.1.10). It fails closed: a
// constraint of an unknown type rejects every name of that type. No I/O.
import SwiftASN1
import X509

struct AuthorityLimits {
    private let authoritiesMax: Int?
    private let names: NameConstraints?

    init(_ authority: Certificate) throws(PKIError) {
        do {
            if case .isCertificateAuthority(let count) = try authority.extensions.basicConstraints {
                authoritiesMax = count
            } else {
                authoritiesMax = nil
            }
            names = try authority.extensions.nameConstraints
        } catch {
            throw .malformed("x509: invalid limits of an authority: \(error)")
        }
    }

    /// Checks this CA's path length and name constraints. `below` has the certificates from the leaf to the one that
    /// this CA signed.
    func check(_ below: [Certificate]) throws(PKIError) {
        // Self-issued CA certificates do not count toward the path length.
        let between = below.dropFirst().count { $0.subject != $0.issuer }
        if let authoritiesMax, between > authoritiesMax {
            throw .untrusted("x509: too many intermediates for path length constraint")
        }
        guard let names else { return }
        for certificate in below {
            for name in try Self.names(of: certificate) where !Self.isAllowed(name, by: names) {
                throw .untrusted("x509: a root or intermediate certificate is not authorized to sign for \(name)")
            }
        }
    }

    private static func names(of certificate: Certificate) throws(PKIError) -> [GeneralName] {
        let subject: [GeneralName] = certificate.subject.isEmpty ? [] : [.directoryName(certificate.subject)]
        do {
            return subject + Array(try certificate.extensions.subjectAlternativeNames ?? SubjectAlternativeNames([]))
        } catch { throw .malformed("x509: invalid alternative names: \(error)") }
    }

    private static func isAllowed(_ name: GeneralName, by limits: NameConstraints) -> Bool {
        if limits.excludedSubtrees.contains(where: { [.yes, .unknown].contains(Match($0, name)) }) { return false }
        let matches = limits.permittedSubtrees.map { Match($0, name) }.filter { $0 != .otherKind }
        return matches.isEmpty || matches.contains(.yes)
    }
}

/// Whether a name lies in a subtree.
private enum Match {
    case yes, no, otherKind
    /// The match cannot be decided: this type of name is not supported, or the names differ only in case or encoding.
    case unknown

    init(_ subtree: GeneralName, _ name: GeneralName) {
        switch (subtree, name) {
        case (.directoryName(let top), .directoryName(let name)):
            // Names that differ only in case or encoding give `.unknown`, because other verifiers may treat them as
            // equal.
            let isSimilar = Self.text(name).starts(with: Self.text(top))
            self = name.starts(with: top) ? .yes : isSimilar ? .unknown : .no
        case (.dnsName(let top), .dnsName(let name)): self = Self.isHost(name, below: top) ? .yes : .no
        case (.ipAddress(let range), .ipAddress(let address)):
            self = Self.isAddress(address.bytes, in: range.bytes) ? .yes : .no
        case (.rfc822Name, .rfc822Name), (.uniformResourceIdentifier, .uniformResourceIdentifier),
            (.otherName, .otherName), (.x400Address, .x400Address), (.ediPartyName, .ediPartyName),
            (.registeredID, .registeredID):
            self = .unknown
        default: self = .otherKind
        }
    }

    private static func text(_ name: DistinguishedName) -> [[String]] {
        name.map { part in part.map { "\($0.type)=\((String($0.value) ?? "").lowercased())" } }
    }

    /// Whether a host name satisfies a name constraint. One like `.example.com` matches only hosts below it.
    private static func isHost(_ name: String, below top: String) -> Bool {
        let (name, top) = (name.lowercased(), top.lowercased())
        if top.isEmpty { return true }
        return top.hasPrefix(".") ? name.hasSuffix(top) : name == top || name.hasSuffix("." + top)
    }

    /// Whether an address is in `range`, which is a network address followed by its mask.
    private static func isAddress(_ address: ArraySlice<UInt8>, in range: ArraySlice<UInt8>) -> Bool {
        guard range.count == 2 * address.count else { return false }
        let (network, mask) = (range.prefix(address.count), range.suffix(address.count))
        return zip(address, zip(network, mask)).allSatisfy { $0 & $1.1 == $1.0 & $1.1 }
    }
}
