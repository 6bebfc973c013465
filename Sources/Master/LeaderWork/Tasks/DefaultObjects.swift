// The groups of default objects that the leading master keeps. Each group says how it is written, and which changes
// can make that necessary again (decision 0076).
import API
import Access

package enum DefaultObjects: String, CaseIterable, Sendable {
    // In the order of their creation.
    case namespaces, administrators, roles, priorityClasses, services, platform, storageClass, authentication
    case apiServices

    private static let roleNames = Set(DefaultRoles.objects().map(\.name))

    /// The collections with the objects of this group.
    var scopes: [InformerScope] {
        func named(_ resource: GroupVersionResource, _ name: String, in namespace: String? = nil) -> InformerScope {
            InformerScope(resource, namespace: namespace, fieldSelector: "metadata.name=\(name)")
        }
        let flowControl = ["flowschemas", "prioritylevelconfigurations"].map {
            InformerScope(GroupVersionResource("flowcontrol.apiserver.k8s.io", "v1", $0))
        }
        let rbac: [GroupVersionResource] = [.clusterRoles, .clusterRoleBindings, .roles, .roleBindings]
        return switch self {
        // The API refuses to delete the other three.
        case .namespaces: [named(.namespaces, "kube-node-lease")]
        // Deleting their binding is a revocation.
        case .administrators: []
        case .roles: rbac.map { InformerScope($0) }
        case .priorityClasses: [InformerScope(.priorityClasses)]
        case .services: [named(.services, "kubernetes", in: "default"), named(.services, "kube-dns", in: "kube-system")]
        case .platform: flowControl + [InformerScope(.serviceCIDRs)]
        case .storageClass: [InformerScope(.storageClasses)]
        case .authentication: [named(.configMaps, "extension-apiserver-authentication", in: "kube-system")]
        case .apiServices: [InformerScope(.apiServices)]
        }
    }

    /// Whether an update of one of `scopes` may concern this group. A list does, since changes before it were not seen.
    func isConcerned(by event: FollowerEvent<Never>) -> Bool {
        switch event {
        case .listed: true
        case .changed(.added(let object)), .changed(.modified(let object)), .changed(.deleted(let object)):
            self != .roles || Self.roleNames.contains(object.name)
        case .changed(.bookmark), .failed: false
        }
    }

    /// Writes what is missing. `served` are the kinds that the API serves.
    func restore(with bootstrap: Bootstrap, served: [ResourceSchema]) async throws(StatusError) {
        switch self {
        case .namespaces: try await bootstrap.ensureNamespaces()
        case .administrators: try await bootstrap.bindAdministratorsOnce()
        case .roles: try await bootstrap.reconcileDefaultRoles()
        case .priorityClasses: try await bootstrap.ensurePriorityClasses()
        case .services: try await bootstrap.ensureServices()
        case .platform: try await bootstrap.ensurePlatformObjects()
        case .storageClass: try await bootstrap.ensureDefaultStorageClass()
        case .authentication: try await bootstrap.reconcileAuthenticationConfigMap()
        case .apiServices: try await bootstrap.reconcileLocalAPIServices(served)
        }
    }
}
