// The registry that maps each built-in resource to its `KindBehavior`. Kinds without an entry get the defaults
// (`UnknownKind`).
import API
import Objects

/// The behaviour of each kind.
package struct KindTable: Sendable {
    private struct GroupResource: Hashable {
        var group: String
        var resource: String
    }
    private let kinds: [GroupResource: any KindBehavior]
    private let unknownKind = UnknownKind()

    /// `network` has the ranges from which Services get their addresses and node ports.
    package init(network: ServiceNetwork = ServiceNetwork()) {
        var kinds: [GroupResource: any KindBehavior] = [:]
        func add(_ group: String, _ resource: String, _ kind: any KindBehavior) {
            kinds[GroupResource(group: group, resource: resource)] = kind
        }
        add("", "namespaces", NamespaceKind())
        add("", "nodes", NodeKind())
        add("", "pods", PodKind())
        add("", "replicationcontrollers", ReplicationControllerKind())
        add("", "services", ServiceKind(network: network))
        add("", "endpoints", EndpointsKind())
        add("", "configmaps", ConfigMapKind())
        add("", "secrets", SecretKind())
        add("", "serviceaccounts", ServiceAccountKind())
        add("", "events", EventKind())
        add("events.k8s.io", "events", EventKind())
        add("", "podtemplates", PodTemplateKind())
        add("apps", "replicasets", ReplicaSetKind())
        add("apps", "deployments", DeploymentKind())
        add("apps", "daemonsets", DaemonSetKind())
        add("apps", "controllerrevisions", ControllerRevisionKind())
        add("apps", "statefulsets", StatefulSetKind())
        add("batch", "jobs", JobKind())
        add("batch", "cronjobs", CronJobKind())
        add("policy", "poddisruptionbudgets", DisruptionBudgetKind())
        add("autoscaling", "horizontalpodautoscalers", AutoscalerKind())
        add("discovery.k8s.io", "endpointslices", EndpointSliceKind())
        add("coordination.k8s.io", "leases", LeaseKind())
        add("scheduling.k8s.io", "priorityclasses", PriorityClassKind())
        add("certificates.k8s.io", "certificatesigningrequests", CertificateSigningRequestKind())
        add("rbac.authorization.k8s.io", "roles", RoleKind(isNamespaced: true))
        add("rbac.authorization.k8s.io", "clusterroles", RoleKind(isNamespaced: false))
        add("rbac.authorization.k8s.io", "rolebindings", RoleBindingKind(isNamespaced: true))
        add("rbac.authorization.k8s.io", "clusterrolebindings", RoleBindingKind(isNamespaced: false))
        for entry in Self.platform { add(entry.group, entry.resource, entry.kind) }
        for entry in Self.admission { add(Self.admissionGroup, entry.resource, entry.kind) }
        add(
            "apiextensions.k8s.io", "customresourcedefinitions",
            CustomResourceDefinitionKind(language: SchemaExpressions()))
        add("apiregistration.k8s.io", "apiservices", APIServiceKind())
        self.kinds = kinds
    }

    package func behavior(_ resource: GroupVersionResource) -> any KindBehavior {
        kinds[GroupResource(group: resource.group, resource: resource.resource)] ?? unknownKind
    }
}
