// Facts about upstream's Go types that decide who owns a field, and that OpenAPI does not state for the field itself:
// the structs that are replaced as a whole.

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
}
