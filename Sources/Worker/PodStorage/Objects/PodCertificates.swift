// Obtains certificates for pods' `podCertificate` projections. It generates a key, posts a PodCertificateRequest, and
// renews the certificate before it expires. Keys are kept only in memory and in the pod's volume. A restarted kubelet
// therefore requests new certificates, and the volume keeps the old ones until those are issued.
import API
import NetPKI
import NodeHost
import Pods
import Synchronization
import System

package final class PodCertificates: Sendable {
    static let certificatesMax = 4096
    /// How long a pod's volume waits for the signer before it is tried again.
    private static let signerTimeout: Duration = .seconds(5)
    /// A request that is missing from the API this long after its creation counts as deleted, and is replaced.
    private static let missingRequestTimeout: Nanoseconds = .seconds(600)

    package struct Credentials: Sendable, Equatable {
        /// The private key, as PKCS#8 in PEM.
        package var key: String
        package var chain: String
    }
    /// Identifies a projection: the pod, the volume and the index among the volume's sources.
    private struct ProjectionID: Hashable {
        var podUID: String
        var volume: String
        var source: Int
    }
    /// A PodCertificateRequest that the signer has not answered yet, and its private key. `createdAt` is monotonic.
    private struct Pending {
        var name: String
        var key: String
        var createdAt: Nanoseconds
    }
    /// An issued certificate. Its times are on the wall clock.
    private struct Issued {
        var credentials: Credentials
        var refreshAt: Nanoseconds
        var expiresAt: Nanoseconds
        var isOverdueReported = false
        var isExpiryReported = false
    }
    private struct Entry {
        var pending: Pending?
        var issued: Issued?
        /// The error message after the signer has denied or failed the request. It is never retried.
        var permanentError: String?
    }

    private let client: any ObjectClient
    private let nodeName: String
    private let recordWarning: @Sendable (_ pod: JSON, _ reason: String, _ message: String) -> Void
    private let requests: Informer<JSON>
    private let isStarted = Mutex(false)
    private let entries = Mutex<[ProjectionID: Entry]>([:])

    /// `recordWarning` records a warning event for a pod.
    package init(
        client: any ObjectClient, nodeName: String,
        recordWarning: @escaping @Sendable (_ pod: JSON, _ reason: String, _ message: String) -> Void
    ) {
        (self.client, self.nodeName, self.recordWarning) = (client, nodeName, recordWarning)
        requests = Informer(
            client, InformerScope(.podCertificateRequests, fieldSelector: "spec.nodeName=\(nodeName)"))
    }

    /// Drops the certificates of a pod that has been cleaned up.
    package func forget(podUID: String) {
        entries.withLock { entries in entries = entries.filter { $0.key.podUID != podUID } }
    }

    package func stop() { requests.stop() }

    /// Returns the key and certificate chain for one projection. Throws until the signer has issued a certificate.
    /// `source` is the `podCertificate` object, and `index` its position among the sources of the volume named
    /// `volume`.
    package func credentials(
        _ source: JSON, at index: Int, of volume: String, for pod: JSON
    ) async throws -> Credentials {
        let isFirstUse = isStarted.withLock { isStarted in
            defer { isStarted = true }
            return !isStarted
        }
        if isFirstUse { requests.start() }
        let projection = ProjectionID(podUID: pod.uid, volume: volume, source: index)
        var entry = try entry(at: projection)
        if let permanentError = entry.permanentError { throw VolumeError(permanentError) }
        let isDue = entry.issued.map { $0.refreshAt <= Clock.now() } ?? true
        if entry.pending == nil && isDue {
            do { entry.pending = try await request(source, pod) } catch {
                guard let issued = entry.issued else { throw error }
                warnIfStale(projection, entry, issued, pod)
                return issued.credentials
            }
            store(projection, entry)
        }
        if let pending = entry.pending {
            entry = await pollSigner(entry, pending, pod, shouldWait: entry.issued == nil)
            store(projection, entry)
        }
        if let permanentError = entry.permanentError { throw VolumeError(permanentError) }
        guard let issued = entry.issued else { throw VolumeError("credential bundle is not issued yet") }
        warnIfStale(projection, entry, issued, pod)
        return issued.credentials
    }

    /// Returns the entry for a projection, creating it if the limit allows. This happens before any API call, so that
    /// no requests are posted that could not be tracked.
    private func entry(at projection: ProjectionID) throws(VolumeError) -> Entry {
        let entry = entries.withLock { entries -> Entry? in
            if entries[projection] == nil && entries.count < Self.certificatesMax { entries[projection] = Entry() }
            return entries[projection]
        }
        guard let entry else {
            throw VolumeError("this node has reached its limit of \(Self.certificatesMax) pod certificates")
        }
        return entry
    }

    /// Updates an entry, unless its pod has been forgotten meanwhile.
    private func store(_ projection: ProjectionID, _ entry: Entry) {
        entries.withLock { if $0[projection] != nil { $0[projection] = entry } }
    }

    // MARK: the request

    /// Generates a key and creates a PodCertificateRequest for it.
    private func request(_ source: JSON, _ pod: JSON) async throws -> Pending {
        guard let type = PodKeyType(rawValue: source["keyType"]?.string ?? "") else {
            throw VolumeError("unknown key type \(source["keyType"]?.string ?? "")")
        }
        let account = pod["spec", "serviceAccountName"]?.string?.nonEmpty ?? "default"
        let accountUID = try await client.get(.serviceAccounts, namespace: pod.namespace, name: account).uid
        let nodeUID = try await client.get(.nodes, namespace: nil, name: nodeName).uid
        // Generating a key can take long, so it runs on its own thread. The two strings only label errors.
        let keyMaterial = try await TimedFileOperation.run("make", "a key") { try type.make() }
        var spec: JSON = [
            "signerName": source["signerName"] ?? "", "podName": .string(pod.name), "podUID": .string(pod.uid),
            "serviceAccountName": .string(account), "serviceAccountUID": .string(accountUID),
            "nodeName": .string(nodeName), "nodeUID": .string(nodeUID),
            "stubPKCS10Request": .string(Base64.encode(keyMaterial.request))
        ]
        spec["maxExpirationSeconds"] = source["maxExpirationSeconds"]
        spec["unverifiedUserAnnotations"] = source["userAnnotations"]
        let owner: JSON = ["apiVersion": "v1", "kind": "Pod", "name": .string(pod.name), "uid": .string(pod.uid)]
        let request = try await client.create(
            .podCertificateRequests, namespace: pod.namespace,
            [
                "apiVersion": "certificates.k8s.io/v1beta1", "kind": "PodCertificateRequest",
                "metadata": [
                    "generateName": "req-", "namespace": .string(pod.namespace), "ownerReferences": [owner]
                ], "spec": spec
            ])
        return Pending(name: request.name, key: keyMaterial.keyPEM, createdAt: Clock.steady())
    }

    // MARK: the signer's response

    /// Returns the entry, updated with the signer's response if there is one. With `shouldWait`, it waits up to
    /// `signerTimeout` for one.
    private func pollSigner(_ entry: Entry, _ pending: Pending, _ pod: JSON, shouldWait: Bool) async -> Entry {
        let deadline = ContinuousClock.now + (shouldWait ? Self.signerTimeout : .zero)
        var entry = entry
        while true {
            let request = requests.get("\(pod.namespace)/\(pending.name)")
            if let request, let condition = Self.finalCondition(request) {
                entry.pending = nil
                applyResult(condition, request, pending, pod, &entry)
                return entry
            }
            if request == nil && Clock.steady() &- pending.createdAt > Self.missingRequestTimeout {
                entry.pending = nil
            }
            guard ContinuousClock.now < deadline else { return entry }
            do { try await Task.sleep(for: .milliseconds(50)) } catch { return entry }
        }
    }

    /// Returns the condition with which the signer has completed the request; nil if it has not yet.
    private static func finalCondition(_ request: JSON) -> JSON? {
        (request["status", "conditions"]?.elements ?? []).first {
            ["Issued", "Denied", "Failed"].contains($0["type"]?.string ?? "")
        }
    }

    /// Stores the issued certificate in the entry, or else the denial or failure.
    private func applyResult(_ condition: JSON, _ request: JSON, _ pending: Pending, _ pod: JSON, _ entry: inout Entry)
    {
        let type = condition["type"]?.string ?? ""
        // The body of this guard handles the issued certificate.
        guard type != "Issued" else {
            let blocks = PEMBlock.all(in: request["status", "certificateChain"]?.string ?? "")
            func time(_ member: String) -> Nanoseconds {
                request["status", member]?.string.flatMap(TimeText.parse) ?? .max
            }
            // Adds jitter, so that a node's pods do not all renew at once.
            let jitter = Nanoseconds.random(in: 0..<Nanoseconds.seconds(300))
            let refreshAt = min(time("beginRefreshAt"), .max - jitter) + jitter
            entry.issued = Issued(
                credentials: Credentials(key: pending.key, chain: blocks.map(\.text).joined()),
                refreshAt: min(refreshAt, time("notAfter")),
                expiresAt: time("notAfter"))
            return
        }
        let (reason, message) = (condition["reason"]?.string ?? "", condition["message"]?.string ?? "")
        let verb = type == "Denied" ? "denied" : "failed"
        entry.permanentError =
            "PodCertificateRequest was permanently \(verb): reason=\"\(reason)\" message=\"\(message)\""
        recordWarning(
            pod, type,
            "PodCertificateRequest \(pod.namespace)/\(pending.name) \(type == "Denied" ? "was denied" : "failed"), "
                + "reason=\"\(reason)\", message=\"\(message)\"")
    }

    /// Records a warning event, once each, when the certificate's renewal is overdue and when it has expired.
    private func warnIfStale(_ projection: ProjectionID, _ entry: Entry, _ issued: Issued, _ pod: JSON) {
        var (entry, issued) = (entry, issued)
        let now = Clock.now()
        if issued.refreshAt != .max, now > issued.refreshAt &+ .seconds(600), !issued.isOverdueReported {
            issued.isOverdueReported = true
            recordWarning(pod, "CertificateOverdueForRefresh", "PodCertificate refresh overdue")
        }
        if now > issued.expiresAt, !issued.isExpiryReported {
            issued.isExpiryReported = true
            recordWarning(pod, "CertificateExpired", "PodCertificate expired")
        }
        entry.issued = issued
        store(projection, entry)
    }
}
