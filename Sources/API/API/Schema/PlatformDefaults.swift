// Defaults and always-serialized fields of the kinds for storage, networking, limits, flow control and devices. Never
// changes a value that is set.

enum PlatformDefaults {
    static func apply(to object: inout JSON, _ kind: GroupVersionKind) {
        switch (kind.group, kind.kind) {
        case ("storage.k8s.io", "StorageClass"):
            object.fill("reclaimPolicy", "Delete")
            object.fill("volumeBindingMode", "Immediate")
        case ("storage.k8s.io", "CSIDriver"): object.with("spec") { driver(&$0) }
        case ("networking.k8s.io", "IngressClass"):
            object.inside("spec") { $0.inside("parameters") { $0.fill("scope", "Cluster", evenEmpty: true) } }
        case ("flowcontrol.apiserver.k8s.io", "FlowSchema"):
            object.with("spec") { fillNumber(&$0, "matchingPrecedence", 1000) }
        case ("flowcontrol.apiserver.k8s.io", "PriorityLevelConfiguration"):
            object.inside("spec") { priorityLevel(&$0) }
        case ("certificates.k8s.io", "PodCertificateRequest"):
            object.with("spec") { $0.fill("maxExpirationSeconds", 86_400) }
        case ("resource.k8s.io", "ResourceClaim"): object.inside("spec") { claim(&$0) }
        case ("resource.k8s.io", "ResourceClaimTemplate"):
            object.inside("spec") { $0.inside("spec") { claim(&$0) } }
        default: break
        }
    }

    private static func driver(_ spec: inout JSON) {
        for (member, value) in [
            ("attachRequired", true), ("podInfoOnMount", false), ("storageCapacity", false),
            ("requiresRepublish", false), ("seLinuxMount", false)
        ] {
            spec.fill(member, .bool(value))
        }
        spec.fill("fsGroupPolicy", "ReadWriteOnceWithFSType", evenEmpty: true)
        if (spec["volumeLifecycleModes"]?.elements ?? []).isEmpty { spec["volumeLifecycleModes"] = ["Persistent"] }
    }

    private static func priorityLevel(_ spec: inout JSON) {
        spec.inside("exempt") { exempt in
            exempt.fill("nominalConcurrencyShares", 0)
            exempt.fill("lendablePercent", 0)
        }
        spec.inside("limited") { limited in
            limited.fill("nominalConcurrencyShares", 30)
            limited.fill("lendablePercent", 0)
            limited.inside("limitResponse") { response in
                response.inside("queuing") { queuing in
                    fillNumber(&queuing, "queues", 64)
                    fillNumber(&queuing, "handSize", 8)
                    fillNumber(&queuing, "queueLengthLimit", 50)
                }
            }
        }
    }

    /// Sets a number that is absent or zero. Upstream's field is not a pointer, so it cannot tell the two apart.
    private static func fillNumber(_ object: inout JSON, _ member: String, _ value: Int64) {
        if (object[member]?.int ?? 0) == 0 { object[member] = .int(value) }
    }

    private static func claim(_ spec: inout JSON) {
        spec.inside("devices") { devices in
            devices.each("requests") { request in
                request.inside("exactly") { device(&$0) }
                request.each("firstAvailable") { device(&$0) }
            }
        }
    }

    private static func device(_ request: inout JSON) {
        request.fill("allocationMode", "ExactCount")
        if request["allocationMode"] == "ExactCount" { fillNumber(&request, "count", 1) }
    }
}

// Empty fields that upstream serializes even when they are unset.
extension PlatformDefaults {
    private static let withSpec: Set<String> = [
        "PersistentVolume", "PersistentVolumeClaim", "ResourceQuota", "LimitRange", "CSINode", "Ingress",
        "IngressClass", "NetworkPolicy", "ServiceCIDR", "IPAddress", "PriorityLevelConfiguration", "DeviceClass",
        "ResourceClaim", "ResourceClaimTemplate", "ResourceSlice", "VolumeAttachment", "ClusterTrustBundle",
        "PodCertificateRequest"
    ]
    private static let withStatus: Set<String> = [
        "ResourceQuota", "Ingress", "ServiceCIDR", "PriorityLevelConfiguration", "FlowSchema", "ResourceClaim",
        "VolumeAttachment", "PodCertificateRequest"
    ]

    static func fillZeros(_ object: inout JSON, _ kind: GroupVersionKind) {
        if withSpec.contains(kind.kind) { object.zero("spec", [:]) }
        if withStatus.contains(kind.kind) { object.zero("status", [:]) }
        switch kind.kind {
        case "Ingress": object.inside("status") { $0.zero("loadBalancer", [:]) }
        case "VolumeAttachment":
            object.inside("status") { $0.zero("attached", false) }
            object.inside("spec") { $0.zero("source", [:]) }
        case "LimitRange": object.inside("spec") { $0.zero("limits", .null) }
        case "CSINode": object.inside("spec") { $0.zero("drivers", .null) }
        case "PersistentVolumeClaim":
            object.inside("spec") { $0.zero("resources", [:]) }
            conditions(&object, ["lastProbeTime", "lastTransitionTime"])
        case "PodCertificateRequest":
            object.inside("spec") { spec in
                for name in ["pkixPublicKey", "proofOfPossession", "stubPKCS10Request"] { spec.zero(name, .null) }
            }
        case "NetworkPolicy": object.inside("spec") { $0.zero("podSelector", [:]) }
        case "ResourceClaim": object.inside("spec") { $0.zero("devices", [:]) }
        case "FlowSchema", "PriorityLevelConfiguration": conditions(&object, ["lastTransitionTime"])
        default: break
        }
    }

    private static func conditions(_ object: inout JSON, _ times: [String]) {
        object.inside("status") { status in
            status.each("conditions") { condition in
                for name in times { condition.zero(name, .null) }
            }
        }
    }
}
