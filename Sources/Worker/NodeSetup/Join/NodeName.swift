// Normalizes a host name such as `DB-Server-7` to a valid node name. The name is lowercased, as the Kubernetes kubelet
// does, before it is put into a certificate.
import NetPKI
import System

package enum NodeName {
    package static let bytesMax = 253
    static let labelBytesMax = 63

    /// Lowercases and trims the name; throws if the API would reject the result.
    package static func normalized(_ text: String) throws(WorkerError) -> String {
        let name = String(text.split(whereSeparator: \.isWhitespace).joined(separator: " ")).lowercased()
        let labels = name.split(separator: ".", omittingEmptySubsequences: false)
        guard name.utf8.count <= bytesMax, labels.allSatisfy(isLabel) else {
            throw WorkerError(
                "a node cannot be named '\(text)': letters, digits, '-' and '.' are allowed, a letter or digit at both "
                    + "ends of each part, \(bytesMax) in all")
        }
        return name
    }

    /// Normalizes the name of a machine that joins or creates a cluster. It rejects `localhost`, which many freshly
    /// installed machines share.
    package static func normalizedMachineName(_ text: String) throws(WorkerError) -> String {
        let name = try normalized(text)
        guard name != "localhost", !name.hasPrefix("localhost.") else {
            throw WorkerError("this machine's name is \(name), as that of many others: give it one with --name")
        }
        return name
    }

    /// Whether one dot-separated part of the name is a lowercase DNS label (RFC 1123).
    private static func isLabel(_ label: Substring) -> Bool {
        func isAlphanumeric(_ byte: UInt8) -> Bool {
            let isDigit = (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte)
            return isDigit || (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte)
        }
        guard let first = label.utf8.first, let last = label.utf8.last, label.utf8.count <= labelBytesMax else {
            return false
        }
        return isAlphanumeric(first) && isAlphanumeric(last)
            && label.utf8.allSatisfy { isAlphanumeric($0) || $0 == UInt8(ascii: "-") }
    }
}

extension NodeFiles {
    /// Removes certificates whose node name differs from `node` only in case, which the API would always reject.
    /// Returns whether they were removed.
    package func removeCertificates(differingInCaseFrom node: String) throws -> Bool {
        guard Files.exists(certificate) else { return false }
        let commonName = try ClientCertificate(pem: try PrivateFile.read(certificate)).commonName
        let expected = "system:node:\(node)"
        guard commonName != expected, commonName.lowercased() == expected else { return false }
        try removeCertificates()
        return true
    }
}
