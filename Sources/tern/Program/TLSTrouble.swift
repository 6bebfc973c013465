// Failures of TLS in words. The TLS library gives them as its types and source files, and services compare that text.

extension String {
    private static let tlsCauses: [(code: String, words: String)] = [
        (
            "CERTIFICATE_VERIFY_FAILED",
            "the server's certificate has expired, or is not from the CA that this command trusts"
        ),
        ("ALERT_", "the server refuses this client's certificate or its version of TLS"),
        ("WRONG_VERSION_NUMBER", "the server does not speak TLS")
    ]

    /// This message with the cause and the next step in place of the library's text; nil if it has none of that.
    package var withTLSInWords: String? {
        guard let start = firstRange(of: "handshakeFailed(") ?? firstRange(of: "sslError(") else { return nil }
        let cause = Self.tlsCauses.first { contains($0.code) }?.words ?? "the handshake failed"
        return
            "\(self[..<start.lowerBound])\(cause). Check the server's address; 'tern kubeconfig' on a master prints a new kubeconfig"
    }
}
