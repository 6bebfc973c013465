// Enforces a CA certificate's path length and name constraints (RFC 5280 §4.2.1.9, §4.2.1.10). It fails closed: a
// constraint of an unknown type rejects every name of that type. No I/O.
import SwiftASN1
import X509

struct CAConstraints {
    /// The number of intermediate CAs that may follow below this one; nil for no limit.
    private let pathLengthMax: Int?
    private let constraints: NameConstraints?

    init(_ authority: Certificate) throws(PKIError) {
        do {
            if case .isCertificateAuthority(let count) = try authority.extensions.basicConstraints {
                pathLengthMax = count
            } else {
                pathLengthMax = nil
            }
            constraints = try authority.extensions.nameConstraints
        } catch {
            throw .malformed("x509: invalid limits of an authority: \(error)")
        }
    }

    /// Checks this CA's path length and name constraints. `below` has the certificates from the leaf to the one that
    /// this CA signed.
    func check(_ below: [Certificate]) throws(PKIError) {
        // Self-issued CA certificates do not count toward the path length.
        let intermediateCount = below.dropFirst().count { $0.subject != $0.issuer }
        if let pathLengthMax, intermediateCount > pathLengthMax {
            throw .untrusted("x509: too many intermediates for path length constraint")
        }
        guard let constraints else { return }
        for certificate in below {
            for name in try Self.names(of: certificate) where !Self.isAllowed(name, by: constraints) {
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

    /// A name must be in no excluded subtree and, if there are permitted subtrees of its type, in one of those.
    private static func isAllowed(_ name: GeneralName, by constraints: NameConstraints) -> Bool {
        if constraints.excludedSubtrees.contains(where: { [.yes, .unknown].contains(Match($0, name)) }) { return false }
        let matches = constraints.permittedSubtrees.map { Match($0, name) }.filter { $0 != .otherKind }
        return matches.isEmpty || matches.contains(.yes)
    }
}

/// Whether a name lies in a subtree.
private enum Match {
    case yes, no
    /// The subtree constrains another type of name.
    case otherKind
    /// The match cannot be decided: this type of name is not supported, or the names differ only in case or encoding.
    case unknown

    init(_ subtree: GeneralName, _ name: GeneralName) {
        switch (subtree, name) {
        case (.directoryName(let base), .directoryName(let name)):
            // Names that differ only in case or encoding give `.unknown`, because other verifiers may treat them as
            // equal.
            let isSimilar = Self.normalized(name).starts(with: Self.normalized(base))
            self = name.starts(with: base) ? .yes : (isSimilar ? .unknown : .no)
        case (.dnsName(let base), .dnsName(let name)): self = Self.isHost(name, below: base) ? .yes : .no
        case (.ipAddress(let range), .ipAddress(let address)):
            self = Self.isAddress(address.bytes, in: range.bytes) ? .yes : .no
        case (.rfc822Name, .rfc822Name), (.uniformResourceIdentifier, .uniformResourceIdentifier),
            (.otherName, .otherName), (.x400Address, .x400Address), (.ediPartyName, .ediPartyName),
            (.registeredID, .registeredID):
            self = .unknown
        default: self = .otherKind
        }
    }

    /// The parts of a name as lowercase `type=value` strings.
    private static func normalized(_ name: DistinguishedName) -> [[String]] {
        name.map { part in part.map { "\($0.type)=\((String($0.value) ?? "").lowercased())" } }
    }

    /// Whether a host name satisfies a name constraint. One like `.example.com` matches only hosts below it.
    private static func isHost(_ name: String, below base: String) -> Bool {
        let (name, base) = (name.lowercased(), base.lowercased())
        if base.isEmpty { return true }
        return base.hasPrefix(".") ? name.hasSuffix(base) : name == base || name.hasSuffix("." + base)
    }

    /// Whether an address is in `range`, which is a network address followed by its mask.
    private static func isAddress(_ address: ArraySlice<UInt8>, in range: ArraySlice<UInt8>) -> Bool {
        guard range.count == 2 * address.count else { return false }
        let (network, mask) = (range.prefix(address.count), range.suffix(address.count))
        let maskedAddress: [UInt8] = zip(address, mask).map { byte, maskByte in byte & maskByte }
        let maskedNetwork: [UInt8] = zip(network, mask).map { byte, maskByte in byte & maskByte }
        return maskedAddress == maskedNetwork
    }
}
