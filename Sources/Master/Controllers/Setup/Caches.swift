// The controllers' shared object caches. There is one `IndexedCache` per kind, kept up to date on every
// master.

import API

/// One cache per kind.
package final class Caches: Sendable {
    /// The ConfigMap in each namespace with the cluster's CA.
    static let rootCAName = "kube-root-ca.crt"
    /// The signer name of the ClusterTrustBundles that contain the API server's CA.
    static let servingSigner = "kubernetes.io/kube-apiserver-serving"
    /// The index entry of the ClusterRoles that have an `aggregationRule`.
    static let aggregatedRoles: String = "aggregated"

    /// The client that fills the caches.
    let client: any ObjectClient
    package let pods: IndexedCache<PodView>
    package let nodes: IndexedCache<NodeView>
    package let deployments: IndexedCache<JSON>
    package let replicaSets: IndexedCache<JSON>
    package let replicationControllers: IndexedCache<JSON>
    package let daemonSets: IndexedCache<JSON>
    package let controllerRevisions: IndexedCache<JSON>
    package let services: IndexedCache<JSON>
    package let endpoints: IndexedCache<JSON>
    package let endpointSlices: IndexedCache<JSON>
    package let namespaces: IndexedCache<JSON>
    package let serviceAccounts: IndexedCache<Target>
    /// The ConfigMaps named `rootCAName`.
    let rootCAs: IndexedCache<JSON>
    /// The ConfigMap `kube-public/cluster-info`.
    let clusterInfo: IndexedCache<JSON>
    package let clusterRoles: IndexedCache<JSON>
    let signingRequests: IndexedCache<JSON>
    /// The ClusterTrustBundles that contain the API server's CA.
    let servingBundles: IndexedCache<JSON>
    /// PodCertificateRequests.
    let podCertificates: IndexedCache<CreationTimeView>
    let bootstrapTokens: IndexedCache<BootstrapToken>
    /// The Secrets that hold service account tokens.
    let accountTokens: IndexedCache<AccountToken>
    package let workloads: WorkloadCaches
    package let storage: StorageCaches
    package let devices: DeviceCaches
    package let quotas: IndexedCache<JSON>
    package let flowSchemas: IndexedCache<JSON>
    /// ValidatingAdmissionPolicies.
    let policies: IndexedCache<JSON>
    package let priorityLevels: IndexedCache<JSON>
    /// CustomResourceDefinitions.
    package let definitions: IndexedCache<DefinitionView>
    package let networkPolicies: IndexedCache<JSON>
    /// ServiceCIDRs.
    package let serviceRanges: IndexedCache<JSON>
    /// IPAddresses.
    package let serviceAddresses: IndexedCache<AddressView>
    /// The ConfigMaps that hold each node's compiled NetworkPolicy rules.
    let podFirewalls: IndexedCache<JSON>
    let gates: CacheGates
    private let all: [any AnyIndexedCache]
    private let byResource: [GroupVersionResource: any AnyIndexedCache]

    package init(_ client: any ObjectClient) {
        self.client = client
        let registry = CacheRegistry(client)
        pods = IndexedCache(
            registry, InformerScope(.pods), transform: { PodView($0) }, identity: { ($0.uid, $0.isBeingDeleted) }
        ) { Caches.indexEntries(of: $0) }
        nodes = IndexedCache(
            registry, InformerScope(.nodes), transform: { NodeView($0) }, identity: { ($0.uid, false) }
        ) {
            $0.addresses.map { "ip:\($0)" }
        }
        deployments = .wholeObjects(registry, InformerScope(.deployments))
        replicaSets = .indexedBySelector(registry, InformerScope(.replicaSets))
        replicationControllers = .indexedBySelector(registry, InformerScope(.replicationControllers), isLabelMap: true)
        daemonSets = .indexedBySelector(registry, InformerScope(.daemonSets))
        controllerRevisions = .wholeObjects(registry, InformerScope(.controllerRevisions))
        services = .indexedBySelector(registry, InformerScope(.services), isLabelMap: true)
        endpoints = .wholeObjects(registry, InformerScope(.endpoints))
        endpointSlices = IndexedCache(
            registry, InformerScope(.endpointSlices), transform: { $0 }, identity: { ($0.uid, $0.isBeingDeleted) }
        ) { slice in
            ["service:\(slice.namespace)/\(slice.labels["kubernetes.io/service-name"] ?? "")"]
        }
        namespaces = .wholeObjects(registry, InformerScope(.namespaces))
        serviceAccounts = IndexedCache(
            registry, InformerScope(.serviceAccounts), transform: { Target($0) }, identity: { ($0.uid, false) })
        rootCAs = .wholeObjects(registry, InformerScope(.configMaps, fieldSelector: "metadata.name=\(Self.rootCAName)"))
        clusterInfo = .wholeObjects(
            registry, InformerScope(.configMaps, namespace: "kube-public", fieldSelector: "metadata.name=cluster-info"))
        clusterRoles = .wholeObjects(registry, InformerScope(.clusterRoles)) {
            $0["aggregationRule"] == nil ? [] : [Caches.aggregatedRoles]
        }
        signingRequests = .wholeObjects(registry, InformerScope(.certificateSigningRequests))
        servingBundles = .wholeObjects(
            registry, InformerScope(.clusterTrustBundles, fieldSelector: "spec.signerName=\(Self.servingSigner)"))
        podCertificates = IndexedCache(
            registry, InformerScope(.podCertificateRequests), transform: { CreationTimeView($0) },
            identity: { ($0.target.uid, false) })
        bootstrapTokens = IndexedCache(
            registry,
            InformerScope(.secrets, namespace: "kube-system", fieldSelector: "type=bootstrap.kubernetes.io/token"),
            transform: { BootstrapToken($0) }, identity: { ($0.target.uid, false) })
        accountTokens = IndexedCache(
            registry, InformerScope(.secrets, fieldSelector: "type=\(AccountToken.type)"),
            transform: { AccountToken($0) }, identity: { ($0.target.uid, false) }, indexes: { [$0.accountKey] })
        workloads = WorkloadCaches(registry)
        storage = StorageCaches(registry)
        devices = DeviceCaches(registry)
        quotas = .wholeObjects(registry, InformerScope(.resourceQuotas)) { quota in
            let users: [String] = (quota["spec", "hard"]?.object?.keys ?? []).flatMap(QuotaUsage.users)
            return Set(users).sorted().map { "counts:\(quota.namespace)/\($0)" }
        }
        flowSchemas = .wholeObjects(registry, InformerScope(.flowSchemas))
        priorityLevels = .wholeObjects(registry, InformerScope(.priorityLevels))
        policies = .wholeObjects(registry, InformerScope(.validatingAdmissionPolicies))
        networkPolicies = .wholeObjects(registry, InformerScope(.networkPolicies))
        serviceRanges = .wholeObjects(registry, InformerScope(.serviceCIDRs))
        serviceAddresses = IndexedCache(
            registry, InformerScope(.ipAddresses), transform: { AddressView($0) }, identity: { ($0.target.uid, false) })
        podFirewalls = .wholeObjects(
            registry,
            InformerScope(
                .configMaps, namespace: PodFirewall.namespace,
                labelSelector: "\(PodFirewall.label.key)=\(PodFirewall.label.value)"))
        definitions = IndexedCache(
            registry, InformerScope(.customResourceDefinitions), transform: { DefinitionView($0) },
            identity: { ($0.target.uid, $0.isBeingDeleted) }, indexes: { ["group:\($0.group)"] })
        all = registry.all
        gates = CacheGates(client, all.map(\.gate))
        byResource = Dictionary(all.map { ($0.resource, $0) }, uniquingKeysWith: { first, _ in first })
    }

    /// A pod is indexed by its namespace, node, controller, labels, volume claims, device claims and traits.
    private static func indexEntries(of pod: PodView) -> [String] {
        return ["ns:\(pod.namespace)", "node:\(pod.nodeName)"]
            + [pod.owner.map { "owner:\($0.uid)" }].compactMap { $0 }
            + LabelIndex.entries(pod.labels, in: pod.namespace)
            + pod.claims.all.map { "claim:\(pod.namespace)/\($0)" }
            + pod.deviceClaims.indexes.map { "\($0.kind):\(pod.namespace)/\($0.name)" }
            + PodTrait.entries(of: pod)
    }

    func start() { for cache in all { cache.start() } }

    func stop() {
        gates.stop()
        for cache in all { cache.stop() }
    }

    /// Returns once all caches have their first lists, or were stopped.
    func waitForSync() async { for cache in all { await cache.copy.waitForSync() } }

    /// Whether an expected write is visible in the cache. Always true for kinds without a complete cache.
    func isMet(_ expectation: ExpectedWrite) -> Bool {
        switch expectation {
        case .revision(let resource, let revision):
            // Only some ConfigMaps and Secrets are cached, so their caches may never see the write.
            guard resource != .configMaps, resource != .secrets, let cache = byResource[resource]
            else { return true }
            return cache.revision >= revision
        case .gone(let resource, let target): return !(byResource[resource]?.containsLiveObject(target) ?? false)
        }
    }
}
