// Defaults and always-serialized fields of the kinds for storage, networking, limits, flow control and devices. Never
// changes a value that is set.
// `Defaults.apply` calls this; the helpers on `JSON` (`setDefault`, `ifPresent`, ...) are in Defaults.swift.

enum PlatformDefaults {
    static func apply(to object: inout JSON, _ kind: GroupVersionKind) {
        switch (kind.group, kind.kind) {
        case ("storage.k8s.io", "StorageClass"):
            object.setDefault("reclaimPolicy", "Delete")
            object.setDefault("volumeBindingMode", "Immediate")
        case ("storage.k8s.io", "CSIDriver"): object.withObject("spec") { defaultCSIDriver(&$0) }
        case ("networking.k8s.io", "IngressClass"):
            object.ifPresent("spec") {
                // With `keepEmpty`, an empty string counts as set and is left for validation to reject.
                $0.ifPresent("parameters") { $0.setDefault("scope", "Cluster", keepEmpty: true) }
            }
        case ("flowcontrol.apiserver.k8s.io", "FlowSchema"):
            object.withObject("spec") { setDefaultIfZero(&$0, "matchingPrecedence", 1000) }
        case ("flowcontrol.apiserver.k8s.io", "PriorityLevelConfiguration"):
            object.ifPresent("spec") { defaultPriorityLevel(&$0) }
        case ("certificates.k8s.io", "PodCertificateRequest"):
            object.withObject("spec") { $0.setDefault("maxExpirationSeconds", 86_400) }
        case ("resource.k8s.io", "ResourceClaim"): object.ifPresent("spec") { defaultResourceClaim(&$0) }
        case ("resource.k8s.io", "ResourceClaimTemplate"):
            object.ifPresent("spec") { $0.ifPresent("spec") { defaultResourceClaim(&$0) } }
        default: break
        }
    }

    private static func defaultCSIDriver(_ spec: inout JSON) {
        for (member, value) in [
            ("attachRequired", true), ("podInfoOnMount", false), ("storageCapacity", false),
            ("requiresRepublish", false), ("seLinuxMount", false)
        ] {
            spec.setDefault(member, .bool(value))
        }
        spec.setDefault("fsGroupPolicy", "ReadWriteOnceWithFSType", keepEmpty: true)
        if (spec["volumeLifecycleModes"]?.elements ?? []).isEmpty { spec["volumeLifecycleModes"] = ["Persistent"] }
    }

    private static func defaultPriorityLevel(_ spec: inout JSON) {
        spec.ifPresent("exempt") { exempt in
            exempt.setDefault("nominalConcurrencyShares", 0)
            exempt.setDefault("lendablePercent", 0)
        }
        spec.ifPresent("limited") { limited in
            limited.setDefault("nominalConcurrencyShares", 30)
            limited.setDefault("lendablePercent", 0)
            limited.ifPresent("limitResponse") { response in
                response.ifPresent("queuing") { queuing in
                    setDefaultIfZero(&queuing, "queues", 64)
                    setDefaultIfZero(&queuing, "handSize", 8)
                    setDefaultIfZero(&queuing, "queueLengthLimit", 50)
                }
            }
        }
    }

    /// Sets a number that is absent or zero. Upstream's field is not a pointer, so it cannot tell the two apart.
    private static func setDefaultIfZero(_ object: inout JSON, _ member: String, _ value: Int64) {
        if (object[member]?.int ?? 0) == 0 { object[member] = .int(value) }
    }

    private static func defaultResourceClaim(_ spec: inout JSON) {
        spec.ifPresent("devices") { devices in
            devices.forEachElement("requests") { request in
                request.ifPresent("exactly") { defaultDeviceRequest(&$0) }
                request.forEachElement("firstAvailable") { defaultDeviceRequest(&$0) }
            }
        }
    }

    private static func defaultDeviceRequest(_ request: inout JSON) {
        request.setDefault("allocationMode", "ExactCount")
        if request["allocationMode"] == "ExactCount" { setDefaultIfZero(&request, "count", 1) }
    }
}

// Empty fields that upstream serializes even when they are unset.
extension PlatformDefaults {
    private static let kindsAlwaysWithSpec: Set<String> = [
        "PersistentVolume", "PersistentVolumeClaim", "ResourceQuota", "LimitRange", "CSINode", "Ingress",
        "IngressClass", "NetworkPolicy", "ServiceCIDR", "IPAddress", "PriorityLevelConfiguration", "DeviceClass",
        "ResourceClaim", "ResourceClaimTemplate", "ResourceSlice", "VolumeAttachment", "ClusterTrustBundle",
        "PodCertificateRequest"
    ]
    private static let kindsAlwaysWithStatus: Set<String> = [
        "ResourceQuota", "Ingress", "ServiceCIDR", "PriorityLevelConfiguration", "FlowSchema", "ResourceClaim",
        "VolumeAttachment", "PodCertificateRequest"
    ]

    /// Called by `ZeroFields.add`. Unlike `setDefault`, `setIfAbsent` leaves a null or an empty string as it is.
    static func addZeroFields(_ object: inout JSON, _ kind: GroupVersionKind) {
        if kindsAlwaysWithSpec.contains(kind.kind) { object.setIfAbsent("spec", [:]) }
        if kindsAlwaysWithStatus.contains(kind.kind) { object.setIfAbsent("status", [:]) }
        switch kind.kind {
        case "Ingress": object.ifPresent("status") { $0.setIfAbsent("loadBalancer", [:]) }
        case "VolumeAttachment":
            object.ifPresent("status") { $0.setIfAbsent("attached", false) }
            object.ifPresent("spec") { $0.setIfAbsent("source", [:]) }
        case "LimitRange": object.ifPresent("spec") { $0.setIfAbsent("limits", .null) }
        case "CSINode": object.ifPresent("spec") { $0.setIfAbsent("drivers", .null) }
        case "PersistentVolumeClaim":
            object.ifPresent("spec") { $0.setIfAbsent("resources", [:]) }
            addNullConditionTimes(&object, ["lastProbeTime", "lastTransitionTime"])
        case "PodCertificateRequest":
            object.ifPresent("spec") { spec in
                for name in ["pkixPublicKey", "proofOfPossession", "stubPKCS10Request"] {
                    spec.setIfAbsent(name, .null)
                }
            }
        case "NetworkPolicy": object.ifPresent("spec") { $0.setIfAbsent("podSelector", [:]) }
        case "ResourceClaim": object.ifPresent("spec") { $0.setIfAbsent("devices", [:]) }
        case "FlowSchema", "PriorityLevelConfiguration": addNullConditionTimes(&object, ["lastTransitionTime"])
        default: break
        }
    }

    private static func addNullConditionTimes(_ object: inout JSON, _ timeFields: [String]) {
        object.ifPresent("status") { status in
            status.forEachElement("conditions") { condition in
                for name in timeFields { condition.setIfAbsent(name, .null) }
            }
        }
    }
}
