// The controllers' shared object caches. There is one `Shelf` (an indexed cache) per kind, kept up to date on every
// master.

import API

/// One cache per kind.
package final class Caches: Sendable {
    /// The ConfigMap in each namespace with the cluster's CA.
    static let rootCAName = "kube-root-ca.crt"
    /// The signer name of the ClusterTrustBundles that contain the API server's CA.
    static let servingSigner = "kubernetes.io/kube-apiserver-serving"

    package let pods: Shelf<PodView>
    package let nodes: Shelf<NodeView>
    let nodeLeases: Shelf<LeaseView>
    package let deployments: Shelf<JSON>
    package let replicaSets: Shelf<JSON>
    package let replicationControllers: Shelf<JSON>
    package let daemonSets: Shelf<JSON>
    package let controllerRevisions: Shelf<JSON>
    package let services: Shelf<JSON>
    package let endpoints: Shelf<JSON>
    package let endpointSlices: Shelf<JSON>
    package let namespaces: Shelf<JSON>
    package let serviceAccounts: Shelf<Target>
    let rootCAs: Shelf<JSON>
    package let clusterRoles: Shelf<JSON>
    let signingRequests: Shelf<JSON>
    /// The ClusterTrustBundles that contain the API server's CA.
    let servingBundles: Shelf<JSON>
    let podCertificates: Shelf<Aged>
    let bootstrapTokens: Shelf<BootstrapToken>
    let accountTokens: Shelf<AccountToken>
    package let workloads: WorkloadShelves
    package let storage: StorageCaches
    package let devices: DeviceCaches
    package let quotas: Shelf<JSON>
    package let flowSchemas: Shelf<JSON>
    let policies: Shelf<JSON>
    package let priorityLevels: Shelf<JSON>
    package let definitions: Shelf<DefinitionView>
    package let networkPolicies: Shelf<JSON>
    package let serviceRanges: Shelf<JSON>
    package let serviceAddresses: Shelf<AddressView>
    /// The ConfigMaps that hold each node's compiled NetworkPolicy rules.
    let podFirewalls: Shelf<JSON>
    private let all: [any AnyShelf]
    private let byResource: [GroupVersionResource: any AnyShelf]

    package init(_ client: any ObjectClient) {
        let shelves = ShelfRegister(client)
        pods = Shelf(
            shelves, InformerScope(.pods), transform: { PodView($0) }, identity: { ($0.uid, $0.isBeingDeleted) }
        ) { pod in
            return ["ns:\(pod.namespace)", "node:\(pod.nodeName)"]
                + [pod.owner.map { "owner:\($0.uid)" }].compactMap { $0 }
                + LabelIndex.entries(pod.labels, in: pod.namespace)
                + pod.claims.all.map { "claim:\(pod.namespace)/\($0)" }
                + pod.deviceClaims.indexes.map { "\($0.kind):\(pod.namespace)/\($0.name)" }
        }
        nodes = Shelf(shelves, InformerScope(.nodes), transform: { NodeView($0) }, identity: { ($0.uid, false) }) {
            $0.addresses.map { "ip:\($0)" }
        }
        nodeLeases = Shelf(
            shelves, InformerScope(.leases, namespace: "kube-node-lease"), transform: { LeaseView($0) },
            identity: { ($0.uid, false) })
        deployments = .trees(shelves, InformerScope(.deployments))
        replicaSets = .pickers(shelves, InformerScope(.replicaSets))
        replicationControllers = .pickers(shelves, InformerScope(.replicationControllers), isPlain: true)
        daemonSets = .pickers(shelves, InformerScope(.daemonSets))
        controllerRevisions = .trees(shelves, InformerScope(.controllerRevisions))
        services = .pickers(shelves, InformerScope(.services), isPlain: true)
        endpoints = .trees(shelves, InformerScope(.endpoints))
        endpointSlices = Shelf(
            shelves, InformerScope(.endpointSlices), transform: { $0 }, identity: { ($0.uid, $0.isBeingDeleted) }
        ) { slice in
            ["service:\(slice.namespace)/\(slice.labels["kubernetes.io/service-name"] ?? "")"]
        }
        namespaces = .trees(shelves, InformerScope(.namespaces))
        serviceAccounts = Shelf(
            shelves, InformerScope(.serviceAccounts), transform: { Target($0) }, identity: { ($0.uid, false) })
        rootCAs = .trees(shelves, InformerScope(.configMaps, fieldSelector: "metadata.name=\(Self.rootCAName)"))
        clusterRoles = .trees(shelves, InformerScope(.clusterRoles))
        signingRequests = .trees(shelves, InformerScope(.certificateSigningRequests))
        servingBundles = .trees(
            shelves, InformerScope(.clusterTrustBundles, fieldSelector: "spec.signerName=\(Self.servingSigner)"))
        podCertificates = Shelf(
            shelves, InformerScope(.podCertificateRequests), transform: { Aged($0) },
            identity: { ($0.target.uid, false) })
        bootstrapTokens = Shelf(
            shelves,
            InformerScope(.secrets, namespace: "kube-system", fieldSelector: "type=bootstrap.kubernetes.io/token"),
            transform: { BootstrapToken($0) }, identity: { ($0.target.uid, false) })
        accountTokens = Shelf(
            shelves, InformerScope(.secrets, fieldSelector: "type=\(AccountToken.type)"),
            transform: { AccountToken($0) }, identity: { ($0.target.uid, false) }, indexes: { [$0.accountKey] })
        workloads = WorkloadShelves(shelves)
        storage = StorageCaches(shelves)
        devices = DeviceCaches(shelves)
        quotas = .trees(shelves, InformerScope(.resourceQuotas))
        flowSchemas = .trees(shelves, InformerScope(.flowSchemas))
        priorityLevels = .trees(shelves, InformerScope(.priorityLevels))
        policies = .trees(shelves, InformerScope(.validatingAdmissionPolicies))
        networkPolicies = .trees(shelves, InformerScope(.networkPolicies))
        serviceRanges = .trees(shelves, InformerScope(.serviceCIDRs))
        serviceAddresses = Shelf(
            shelves, InformerScope(.ipAddresses), transform: { AddressView($0) }, identity: { ($0.target.uid, false) })
        podFirewalls = .trees(
            shelves,
            InformerScope(
                .configMaps, namespace: PodFirewall.namespace,
                labelSelector: "\(PodFirewall.label.key)=\(PodFirewall.label.value)"))
        definitions = Shelf(
            shelves, InformerScope(.customResourceDefinitions), transform: { DefinitionView($0) },
            identity: { ($0.target.uid, $0.isBeingDeleted) }, indexes: { ["group:\($0.group)"] })
        all = shelves.all
        byResource = Dictionary(all.map { ($0.resource, $0) }, uniquingKeysWith: { first, _ in first })
    }

    func start() { for shelf in all { shelf.start() } }
    func stop() { for shelf in all { shelf.stop() } }
    var copies: [any LocalCopy] { all.map(\.copy) }

    /// Whether an expected write is visible in the cache. Always true for kinds without a complete cache.
    func isMet(_ expectation: Awaited) -> Bool {
        switch expectation {
        case .revision(let resource, let revision):
            guard resource != .configMaps, resource != .leases, resource != .secrets, let shelf = byResource[resource]
            else { return true }
            return shelf.revision >= revision
        case .gone(let resource, let target): return !(byResource[resource]?.showsAlive(target) ?? false)
        }
    }
}
