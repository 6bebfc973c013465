// The flags of `tern master` for the operator's own certificates, with kube-apiserver's names. They add to the cluster's
// identity and never replace it, because workers, pods and the other masters trust only the cluster's CA.
import ArgumentParser
import Logging
import Machine
import Master
import MasterSetup
import NetPKI
import System

struct CertificateArguments: ParsableArguments {
    @Option(help: "A certificate (PEM) for clients that reach the API by one of its DNS names. Reread every minute.")
    var tlsCertFile: String?
    @Option(help: "The key (PEM) of --tls-cert-file.")
    var tlsPrivateKeyFile: String?
    @Option(help: "An additional certificate like --tls-cert-file: CERT,KEY or CERT,KEY:NAME,NAME; may be repeated.")
    var tlsSniCertKey: [String] = []
    @Option(help: "CAs (PEM) whose client certificates are accepted beside those of the cluster's own CA.")
    var clientCaFile: String?

    private struct Source {
        var certificate: String
        var key: String
        var names: [String] = []
    }

    func validate() throws { _ = try sources() }

    /// In the order in which they claim a name: explicit names first.
    private func sources() throws -> [Source] {
        var all: [Source] = try tlsSniCertKey.map { text in
            let parts: [[String]] = text.split(separator: ":").map { $0.split(separator: ",").map(String.init) }
            guard parts.count <= 2, let files = parts.first, files.count == 2 else {
                throw ValidationError("--tls-sni-cert-key is CERT,KEY or CERT,KEY:NAME,NAME, not \(text)")
            }
            return Source(certificate: files[0], key: files[1], names: parts.count == 2 ? parts[1] : [])
        }
        guard (tlsCertFile == nil) == (tlsPrivateKeyFile == nil) else {
            throw ValidationError("--tls-cert-file and --tls-private-key-file need each other")
        }
        if let tlsCertFile, let tlsPrivateKeyFile {
            all.append(Source(certificate: tlsCertFile, key: tlsPrivateKeyFile))
        }
        return all.filter { !$0.names.isEmpty } + all.filter(\.names.isEmpty)
    }

    private func certificates() throws -> NamedIdentities {
        var named = NamedIdentities()
        for source in try sources() {
            do {
                try named.add(
                    certificatePEM: try Self.pem(source.certificate), keyPEM: try Self.pem(source.key),
                    names: source.names)
            } catch {
                throw ValidationError("the certificate \(source.certificate) with the key \(source.key): \(error)")
            }
        }
        return named
    }

    /// The text of a file, without what editors on Windows add.
    private static func pem(_ path: String) throws -> String {
        String(
            String.UnicodeScalarView(try SavedText.read(path).unicodeScalars.filter { $0 != "\u{FEFF}" && $0 != "\r" }))
    }

    func apply(to settings: inout AccessSettings) throws {
        settings.namedCertificates = try certificates()
        guard let path = clientCaFile else { return }
        do {
            // Only the certificates: the text is published, and the file may also have a key.
            settings.clientAuthorities = try TrustBundle(pem: try Self.pem(path)).pem()
        } catch { throw ValidationError("--client-ca-file \(path): \(error)") }
    }

    /// Follows renewals of the certificates.
    func watchFiles(_ master: MasterNode, _ logger: Logger) throws {
        ConfigurationFile.watch(try sources().flatMap { [$0.certificate, $0.key] }, holding: "certificates", logger) {
            try master.replaceCertificates(try certificates())
        }
    }
}
