// Facts about upstream's Go types that decide who owns a field, and that OpenAPI does not state for the field itself:
// the structs that are replaced as a whole, and the fields that Go serializes even when a client omits them.

enum GoShapes {
    /// The structs with the marker `structType=atomic`, as `goType` names them.
    private static let atomicTypes: Set<String> = [
        "v1.ConfigMapKeySelector", "v1.CrossVersionObjectReference", "v1.EndpointAddress", "v1.EndpointPort",
        "v1.FileKeySelector", "v1.LabelSelector", "v1.LocalObjectReference", "v1.MatchResources",
        "v1.NamedRuleWithOperations", "v1.NodeSelector", "v1.NodeSelectorTerm", "v1.ObjectFieldSelector",
        "v1.ObjectReference", "v1.OwnerReference", "v1.ParamKind", "v1.ParamRef", "v1.ResourceFieldSelector",
        "v1.RoleRef", "v1.ScopeSelector", "v1.SecretKeySelector", "v1.SecretReference", "v1.ServiceBackendPort",
        "v1.Subject", "v1.TopologySelectorTerm", "v1.TypedLocalObjectReference", "v1.Variable"
    ]

    /// Whether a struct is owned and replaced as a whole. Flow control's `Subject` only shares the name of RBAC's.
    static func isAtomic(_ name: String, goType: String) -> Bool {
        atomicTypes.contains(goType) && !name.hasPrefix("io.k8s.api.flowcontrol.")
    }

    /// Whether a field has separate owners for its members, although its struct is atomic elsewhere.
    static func isGranular(_ field: FieldSchema) -> Bool { field.name == "claimRef" }

    /// The value that Go serializes for a field that is absent; nil if it omits the field. Such a field is never added
    /// or removed, so a write that leaves it empty does not own it.
    static func valueWhenAbsent(_ field: FieldSchema, of goName: String) -> JSON? {
        let isPresent = field.isRequired || alwaysPresent[goName]?.contains(field.name) == true
        switch field.type {
        case .reference where isPresent || ["metadata", "spec", "status"].contains(field.name): return .object([:])
        case _ where !isPresent: return .none
        case .string: return .string("")
        case .int32, .int64: return .int(0)
        case .bool: return .bool(false)
        default: return JSON.null
        }
    }

    /// Optional fields that are no pointers or have no `omitempty`, by the name of their struct. Fields inside atomic
    /// values are left out.
    private static let alwaysPresent: [String: Set<String>] = [
        "AllocationResult": ["devices"], "ClusterRole": ["rules"], "Container": ["resources"],
        "ControllerRevision": ["data"],
        "CustomResourceDefinitionStatus": [
            "acceptedNames", "conditions", "storedVersions"
        ],
        "DaemonSetSpec": ["updateStrategy"], "DeploymentSpec": ["strategy"], "DeviceClaim": ["requests"],
        "EndpointSlice": ["endpoints", "ports"], "EphemeralContainer": ["resources"],
        "Event": [
            "deprecatedFirstTimestamp", "deprecatedLastTimestamp", "deprecatedSource", "eventTime", "firstTimestamp",
            "lastTimestamp", "regarding", "reportingComponent", "reportingInstance", "source"
        ],
        "FlowSchemaSpec": ["matchingPrecedence"], "HorizontalPodAutoscalerStatus": ["currentMetrics"],
        "IngressStatus": ["loadBalancer"], "LimitedPriorityLevelConfiguration": ["limitResponse"],
        "NetworkPolicySpec": ["podSelector"], "NodeDaemonEndpoints": ["kubeletEndpoint"],
        "NodeStatus": ["daemonEndpoints", "nodeInfo"], "PersistentVolumeClaimSpec": ["resources"],
        "PodDisruptionBudgetStatus": ["currentHealthy", "desiredHealthy", "disruptionsAllowed", "expectedPods"],
        "PodTemplate": ["template"], "PriorityClass": ["value"], "ReplicaSetSpec": ["template"],
        "ResourceClaimSpec": ["devices"], "Role": ["rules"], "ServiceStatus": ["loadBalancer"],
        "StatefulSetSpec": ["serviceName", "updateStrategy"], "StatefulSetStatus": ["availableReplicas"]
    ]
}
