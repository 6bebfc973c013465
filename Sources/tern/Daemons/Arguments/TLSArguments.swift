// The flags of `tern master` and `tern worker` for TLS, with the names and values of kube-apiserver and the kubelet.
import ArgumentParser
import NetPKI

struct TLSArguments: ParsableArguments {
    @Option(help: "Minimum TLS version: VersionTLS12 or VersionTLS13. [default: VersionTLS12]")
    var tlsMinVersion: String?
    @Option(
        help: """
            The cipher suites of TLS 1.2, comma-separated. [default: those with forward secrecy and authenticated \
            encryption]
            """)
    var tlsCipherSuites: String?

    func validate() throws { _ = try rules() }

    func rules() throws -> TLSRules {
        do { return try TLSRules(kubernetesMinimum: tlsMinVersion, suites: tlsCipherSuites) } catch {
            throw ValidationError("--tls-min-version, --tls-cipher-suites: \(error)")
        }
    }
}
