// Provides the CA certificates of ClusterTrustBundles for projected volumes. The watch starts when the first pod needs
// a bundle. While the API is unreachable, the last known bundles are used.
import API
import NetPKI
import Synchronization

package final class TrustBundles: Sendable {
    /// How long a pod waits for the first list of bundles.
    private static let syncTimeout: Duration = .seconds(10)

    private struct Bundle: Sendable {
        var name: String
        var signer: String
        var labels: [String: String]
        var text: String
    }

    private let bundles: Informer<Bundle>
    private let isStarted = Mutex(false)

    package init(client: any ObjectClient) {
        bundles = Informer(client, InformerScope(.clusterTrustBundles)) { object in
            Bundle(
                name: object.name, signer: object["spec", "signerName"]?.string ?? "", labels: object.labels,
                text: object["spec", "trustBundle"]?.string ?? "")
        }
    }

    /// Returns the certificates that a projection selects, as PEM and without duplicates. `source` is the
    /// `clusterTrustBundle` object of a projected volume.
    package func text(for source: JSON) async throws(VolumeError) -> String {
        try await waitForSync()
        let isOptional = source["optional"]?.bool == true
        if let name = source["name"]?.string {
            if let bundle = bundles.get(name) { return Self.joined([bundle]) }
            if isOptional { return "" }
            throw VolumeError(
                "while getting ClusterTrustBundle: clustertrustbundle.certificates.k8s.io \"\(name)\" not found")
        }
        guard let signer = source["signerName"]?.string else {
            throw VolumeError("ClusterTrustBundle projection requires either name or signerName to be set")
        }
        // A missing selector matches nothing, and an empty one matches everything.
        let selector = MatchSelector(source["labelSelector"])
        let matching = bundles.all.filter { $0.signer == signer && selector.matches($0.labels) }
        if matching.isEmpty && !isOptional {
            throw VolumeError("combination of signerName and labelSelector matched zero ClusterTrustBundles")
        }
        return Self.joined(matching)
    }

    private func waitForSync() async throws(VolumeError) {
        if bundles.hasSynced { return }
        let isFirstUse = isStarted.withLock { isStarted in
            defer { isStarted = true }
            return !isStarted
        }
        if isFirstUse { bundles.start() }
        let deadline = ContinuousClock.now + Self.syncTimeout
        while !bundles.hasSynced {
            guard ContinuousClock.now < deadline else {
                throw VolumeError("ClusterTrustBundle informer has not yet synced")
            }
            do { try await Task.sleep(for: .milliseconds(20)) } catch {
                throw VolumeError("cancelled while waiting for ClusterTrustBundles")
            }
        }
    }

    private static func joined(_ bundles: [Bundle]) -> String {
        var seen: Set<[UInt8]> = []
        let blocks = bundles.flatMap { PEMBlock.all(in: $0.text) }.filter { seen.insert($0.bytes ?? []).inserted }
        return blocks.map(\.text).joined()
    }

    package func stop() { bundles.stop() }
}
