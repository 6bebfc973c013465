// Metrics of the node's certificates, with Kubernetes' names: remaining lifetime and failed renewals.
import API
import NetHTTP
import NetPKI

struct CertificateMetrics: Sendable {
    private let clientFailures: MetricFamily
    private let servingFailures: MetricFamily

    init(_ registry: MetricsRegistry, _ files: NodeFiles) {
        clientFailures = registry.counter(
            "kubelet_certificate_manager_client_expiration_renew_errors",
            help: "Failed renewals of the node's client certificate.")
        servingFailures = registry.counter(
            "kubelet_server_expiration_renew_errors", help: "Failed renewals of the kubelet's serving certificate.")
        // Adding 0 makes the counters appear before the first failure.
        for family in [clientFailures, servingFailures] { family.add(0) }
        let client = registry.gauge(
            "kubelet_certificate_manager_client_ttl_seconds",
            help: "Seconds until the node's client certificate ends.")
        let serving = registry.gauge(
            "kubelet_certificate_manager_server_ttl_seconds",
            help: "Seconds until the kubelet's serving certificate ends.")
        registry.onCollect {
            Self.setRemainingSeconds(files.certificate, client)
            // A dual-purpose certificate is a client certificate that the kubelet also serves with.
            let servingPath = files.hasDualPurposeCertificate ? files.certificate : files.servingCertificate
            Self.setRemainingSeconds(servingPath, serving)
        }
    }

    /// Sets the gauge to the certificate's remaining seconds, or removes the value if the certificate is unreadable.
    private static func setRemainingSeconds(_ path: String, _ family: MetricFamily) {
        do throws(PKIError) {
            let notAfter = try ClientCertificate(pem: try PrivateFile.read(path)).notAfter
            family.set(Double(notAfter) - Timestamp.nowSeconds().rounded(.down))
        } catch { family.remove() }
    }

    func recordFailure(_ purpose: SigningRequest.Purpose) {
        (purpose == .serving ? servingFailures : clientFailures).add()
    }
}
