// The controller loops for namespaces and cluster identity: namespace deletion, default ServiceAccounts, the published
// CA, aggregated roles and certificates.

import API

struct NamespaceLoops: ControllerArea {
    private let caches: Caches
    private let namespaces: Loop
    private let serviceAccounts: Loop
    private let rootCAs: Loop
    private let clusterRoles: Loop
    private let certificates: Loop
    /// The checks of joining machines, which the `certificates` loop uses.
    private let joins: JoinReview
    /// Deletes expired bootstrap tokens.
    private let tokens: Loop

    init(_ setup: ControllerSetup) {
        caches = setup.caches
        namespaces = Self.sweep(setup)
        serviceAccounts = Self.serviceAccounts(setup)
        rootCAs = Self.rootCAs(setup)
        clusterRoles = Self.clusterRoles(setup)
        joins = JoinReview(setup)
        certificates = Self.certificates(setup, joins)
        tokens = Self.tokens(setup)
    }

    private static func sweep(_ setup: ControllerSetup) -> Loop {
        let caches = setup.caches
        let sweep = NamespaceSweep(setup.options.served)
        return Loop("namespace-controller", setup, seed: { caches.namespaces.keys }) { key, leader in
            guard caches.namespaces.get(key)?.isBeingDeleted == true else { return ReconcileResult() }
            return await sweep.run(key, leader)
        }
    }

    private static func serviceAccounts(_ setup: ControllerSetup) -> Loop {
        let caches = setup.caches
        return Loop("service-account-controller", setup, seed: { caches.namespaces.keys }) { key, leader in
            let changes = ServiceAccountPlan.changes(
                caches.namespaces.get(key), exists: caches.serviceAccounts.get("\(key)/default") != nil)
            return ignoringRaces(await leader.perform(changes))
        }
    }

    private static func rootCAs(_ setup: ControllerSetup) -> Loop {
        let caches = setup.caches
        let ca = setup.options.rootCA
        return Loop("root-ca-certificate-publisher", setup, seed: { ca.isEmpty ? [] : caches.namespaces.keys }) {
            key, leader in
            guard !ca.isEmpty else { return ReconcileResult() }
            let existing = caches.rootCAs.get("\(key)/\(RootCAPublisher.name)")
            return ignoringRaces(
                await leader.perform(RootCAPublisher.changes(caches.namespaces.get(key), existing: existing, ca: ca)))
        }
    }

    private static func clusterRoles(_ setup: ControllerSetup) -> Loop {
        let caches = setup.caches
        return Loop("clusterrole-aggregation-controller", setup, width: 1, seed: { caches.clusterRoles.keys }) {
            key, leader in
            guard let role = caches.clusterRoles.get(key), role["aggregationRule"] != nil else {
                return ReconcileResult()
            }
            return await leader.perform(ClusterRoleAggregation.changes(role, all: caches.clusterRoles.all))
        }
    }

    private static func certificates(_ setup: ControllerSetup, _ joins: JoinReview) -> Loop {
        let caches = setup.caches
        let authority = setup.options.authority
        return Loop(
            "certificate-controller", setup,
            seed: {
                joins.reset()
                return caches.signingRequests.keys
            }
        ) { key, leader in
            guard let authority, let request = caches.signingRequests.get(key) else { return ReconcileResult() }
            return await CertificateController(authority: authority, joins: joins).reconcile(request, leader)
        }
    }

    private static func tokens(_ setup: ControllerSetup) -> Loop {
        let (caches, masters) = (setup.caches, setup.options.masters)
        return Loop("token-cleaner", setup, width: 1, seed: { caches.bootstrapTokens.keys }) { key, leader in
            guard let token = caches.bootstrapTokens.get(key) else { return ReconcileResult() }
            // A member has no name until it has started.
            let count: Int = masters().count { !$0.isEmpty }
            return await leader.perform(TokenCleaner.changes(token, masterCount: count, now: leader.now()))
        }
    }

    func registerHandlers() {
        caches.namespaces.onChange { [namespaces, serviceAccounts, rootCAs] key, _, _ in
            namespaces.enqueue(key)
            serviceAccounts.enqueue(key)
            rootCAs.enqueue(key)
        }
        caches.serviceAccounts.onChange { [serviceAccounts] _, old, new in
            if new == nil, let old, old.name == "default" { serviceAccounts.enqueue(old.namespace) }
        }
        caches.rootCAs.onChange { [rootCAs] _, old, new in
            if let map = new ?? old { rootCAs.enqueue(map.namespace) }
        }
        caches.clusterRoles.onChange { [caches, clusterRoles] _, old, new in
            let versions: [JSON] = [old, new].compactMap { $0 }
            for role in caches.clusterRoles.values(Caches.aggregatedRoles)
            where versions.contains(where: { ClusterRoleAggregation.depends(role, on: $0) }) {
                clusterRoles.enqueue(role.name)
            }
        }
        caches.bootstrapTokens.onChange { [tokens] key, _, new in
            if new != nil { tokens.enqueue(key) }
        }
        joins.registerHandlers()
        caches.signingRequests.onChange { [certificates] key, _, new in
            if new != nil { certificates.enqueue(key) }
        }
    }

    /// Drops AlreadyExists and NotFound failures: another client may have created the object, or the namespace may be
    /// gone.
    private static func ignoringRaces(_ result: ReconcileResult) -> ReconcileResult {
        var result = result
        result.failures.removeAll { $0.error.isAlreadyExists || $0.error.isNotFound }
        return result
    }
}
