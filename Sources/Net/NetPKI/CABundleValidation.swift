// Validates a CA bundle from a configuration before any connection uses it. No I/O.
import NIOSSL

package enum CABundleValidation {
    /// The reason why a PEM text contains no CA, in the words of Go's client; nil if it contains at least one.
    package static func problem(_ pem: String) -> String? {
        let blocks = pemBlocks(pem)
        if blocks.isEmpty { return "unable to load root certificates: unable to parse bytes as PEM block" }
        var hasCertificates = false
        for block in blocks where block.type == "CERTIFICATE" {
            hasCertificates = true
            do {
                _ = try NIOSSLCertificate(bytes: Array(block.text.utf8), format: .pem)
                return nil
            } catch {
                // Another block may contain a valid one.
                continue
            }
        }
        return "unable to load root certificates: "
            + (hasCertificates
                ? "failed to parse certificate: x509: malformed certificate"
                : "no valid certificate authority data seen")
    }

    /// The PEM blocks of a text, each including its BEGIN and END lines. Other text is skipped.
    private static func pemBlocks(_ pem: String) -> [(type: String, text: String)] {
        let (begin, end, dashes) = ("-----BEGIN ", "-----END ", "-----")
        var blocks: [(type: String, text: String)] = []
        var type: String?
        var lines: [Substring] = []
        for line in pem.split(whereSeparator: \.isNewline) {
            if line.hasPrefix(begin), line.hasSuffix(dashes) {
                type = String(line.dropFirst(begin.count).dropLast(dashes.count))
                lines = []
            }
            guard let name = type else { continue }
            lines.append(line)
            guard line == "\(end)\(name)\(dashes)" else { continue }
            blocks.append((name, lines.joined(separator: "\n") + "\n"))
            type = nil
        }
        return blocks
    }
}
