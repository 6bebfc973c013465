// Polls a URL for static pod manifests every 20 seconds. While the server does not return 200, the pods stay as they
// are; an empty response means no pods. An invalid pod in a list is skipped without affecting the others.
import API
import Logging
import NIOCore
import NetHTTP
import NetPKI
import Pods
import Polling
import System

package struct ManifestURL: Sendable {
    private let url: String
    private let nodeName: String
    private let every: Duration
    private let http: HTTPClient
    private let logger: Logger
    private let report: @Sendable ([JSON]) -> Void

    /// For an `https` URL, the server's certificate must come from a CA that the machine trusts.
    package init(
        url: String, nodeName: String, every: Duration = .seconds(20), group: any EventLoopGroup, logger: Logger,
        report: @escaping @Sendable ([JSON]) -> Void
    ) throws(PKIError) {
        (self.url, self.nodeName, self.every, self.logger, self.report) = (url, nodeName, every, logger, report)
        let isSecure = HTTPEndpoint.parse(url: url)?.endpoint.isSecure ?? false
        let tls = isSecure ? try ClientTLS(trustRootsPEM: nil) : nil
        http = HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: group, logger: logger)
    }

    /// Runs until the task is cancelled.
    package func run() async {
        var lastBody: [UInt8]?
        await Periodic(every: every).run {
            let bytes = try await fetch()
            if bytes != lastBody { report(try pods(bytes)) }
            lastBody = bytes
        } onNewFailure: {
            logger.warning("failed to read manifests", metadata: ["url": "\(url)", "error": "\($0)"])
        }
        await http.shutdown()
    }

    private func fetch() async throws -> [UInt8] {
        var request = try HTTPClientRequest(url: url, timeout: .seconds(10))
        request.responseBytesMax = ManifestText.bytesMax
        let response = try await http.send(request)
        guard response.status == 200 else { throw ManifestError("the server answers with status \(response.status)") }
        return Array(response.body.readableBytesView)
    }

    private func pods(_ bytes: [UInt8]) throws(ManifestError) -> [JSON] {
        let manifests = try ManifestText.pods(bytes)
        // The API's built-in schemas, which are needed to turn a manifest into a pod.
        let schema = SchemaTable()
        let now = Clock.now()
        var pods: [String: JSON] = [:]
        for manifest in manifests {
            do throws(ManifestError) {
                let pod = try StaticPod.make(
                    manifest, from: .http, at: url, nodeName: nodeName, seenAt: now, schema)
                let name = "\(pod.namespace)/\(pod.name)"
                guard pods[name] == nil else { throw ManifestError("another pod has the same name") }
                pods[name] = pod
            } catch {
                logger.warning(
                    "skipping a manifest",
                    metadata: ["url": "\(url)", "pod": "\(manifest.name)", "reason": "\(error)"])
            }
        }
        return pods.sorted { $0.key < $1.key }.map(\.value)
    }
}
