// Two small controllers for pod certificates. One publishes the API server's CA as a ClusterTrustBundle, and the other
// deletes old PodCertificateRequests. Tern has no built-in signer for these requests.

import System
import API

enum ServingBundlePlan {
    static let signer = Caches.servingSigner

    /// Derives the bundle's name from a hash of the CA, so that a new CA's bundle is created before the old bundle is
    /// deleted.
    static func name(_ ca: String) -> String {
        "kubernetes.io:kube-apiserver-serving:" + String(FNV.hash(ca.utf8), radix: 16)
    }

    static func changes(_ existing: [JSON], ca: String) -> [Change] {
        let name = name(ca)
        var changes: [Change] = []
        if var bundle = existing.first(where: { $0.name == name }) {
            if bundle["spec", "trustBundle"]?.string != ca {
                bundle["spec", "trustBundle"] = .string(ca)
                changes.append(.update(.clusterTrustBundles, bundle))
            }
        } else {
            let newBundle: JSON = [
                "apiVersion": "certificates.k8s.io/v1beta1", "kind": "ClusterTrustBundle",
                "metadata": ["name": .string(name)],
                "spec": ["signerName": .string(signer), "trustBundle": .string(ca)]
            ]
            changes.append(.create(.clusterTrustBundles, newBundle))
        }
        return changes
            + existing.filter { $0.name != name }.map {
                .delete(.clusterTrustBundles, Target($0), DeleteOptions(uid: $0.uid))
            }
    }
}

struct PodCertificateLoops: ControllerArea {
    /// Milliseconds after which a request is deleted, answered or not (as in Kubernetes).
    static let lifetimeMilliseconds: Int64 = 15 * 60_000

    private let caches: Caches
    private let bundles: Loop
    private let requests: Loop

    init(_ setup: ControllerSetup) {
        let caches = setup.caches
        let ca = setup.options.rootCA
        self.caches = caches
        bundles = Loop(
            "kube-apiserver-serving-clustertrustbundle-publisher-controller", setup, width: 1,
            seed: { ca.isEmpty ? [] : [ServingBundlePlan.signer] }
        ) { _, leader in
            guard !ca.isEmpty else { return ReconcileResult() }
            return await leader.perform(ServingBundlePlan.changes(caches.servingBundles.all, ca: ca))
        }
        requests = Loop("podcertificaterequest-cleaner-controller", setup, seed: { caches.podCertificates.keys }) {
            key, leader in
            guard let request = caches.podCertificates.get(key) else { return ReconcileResult() }
            let remainingMilliseconds = Self.lifetimeMilliseconds - (leader.now() &- request.createdAt)
            if remainingMilliseconds > 0 { return ReconcileResult(requeueAfter: remainingMilliseconds) }
            return await leader.perform([
                .delete(.podCertificateRequests, request.target, DeleteOptions(uid: request.target.uid))
            ])
        }
    }

    func registerHandlers() {
        caches.servingBundles.onChange { [bundles] _, _, _ in bundles.enqueue(ServingBundlePlan.signer) }
        caches.podCertificates.onChange { [requests] key, _, new in if new != nil { requests.enqueue(key) } }
    }
}
