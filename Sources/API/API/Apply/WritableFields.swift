// The part of an object that a write to its resource or to a subresource can change. The server resets the rest, so
// the write's manager does not own it and cannot conflict on it.

enum WritableFields {
    case allBut(FieldSet)
    case only(FieldSet)

    init(_ kind: GroupVersionKind, isCustom: Bool, subresource: String, hasStatus: Bool) {
        switch (isCustom ? "" : kind.kind, subresource) {
        case ("Pod", "ephemeralcontainers"): self = .only(FieldSet(fields: ["spec.ephemeralContainers"]))
        case ("Pod", "resize"): self = .only(Self.resizable)
        case ("Pod", "status"): self = .allBut(Self.podStatusResets)
        case ("Deployment", "status"): self = .allBut(Self.deploymentStatusResets)
        case ("CertificateSigningRequest", ""): self = .allBut(FieldSet(fields: ["spec", "status"]))
        case ("CertificateSigningRequest", "status"): self = .allBut(FieldSet(fields: ["spec", "status.conditions"]))
        case ("CertificateSigningRequest", "approval"): self = .allBut(FieldSet(fields: ["spec", "status.certificate"]))
        case (let name, "status"):
            self = .allBut(isCustom || Self.keepingMetadata.contains(name) ? Self.specAndMetadata : Self.spec)
        default: self = .allBut(hasStatus ? Self.status : FieldSet())
        }
    }

    /// The paths of `fields` that such a write can own.
    func filter(_ fields: FieldSet) -> FieldSet {
        switch self {
        case .allBut(let resets): fields.removingSubtrees(resets).subtracting(Self.neverOwned)
        case .only(let pattern): fields.keepingSubtrees(pattern)
        }
    }

    private static let spec = FieldSet(fields: ["spec"])
    private static let status = FieldSet(fields: ["status"])
    private static let specAndMetadata = FieldSet(fields: ["spec", "metadata"])
    private static let deploymentStatusResets = FieldSet(fields: ["spec", "metadata.labels"])
    private static let podStatusResets = FieldSet(
        fields: ["spec", "metadata.deletionTimestamp", "metadata.ownerReferences"])
    private static let resizable = FieldSet(fields: [
        "spec.containers.*.resources", "spec.containers.*.resizePolicy", "spec.initContainers.*.resources",
        "spec.initContainers.*.resizePolicy"
    ])

    /// The built-in kinds whose metadata a write to `status` leaves as it is.
    private static let keepingMetadata: Set<String> = [
        "APIService", "CustomResourceDefinition", "FlowSchema", "PriorityLevelConfiguration", "ResourceClaim",
        "ServiceCIDR", "ValidatingAdmissionPolicy", "VolumeAttachment"
    ]

    private static let neverOwned = FieldSet(fields: [
        "apiVersion", "kind", "metadata", "metadata.name", "metadata.namespace", "metadata.creationTimestamp",
        "metadata.selfLink", "metadata.uid", "metadata.generation", "metadata.managedFields", "metadata.resourceVersion"
    ])
}
