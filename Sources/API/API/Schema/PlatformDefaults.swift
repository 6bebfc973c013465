// Defaults of the kinds for storage, networking, limits, flow control and devices. Never
// changes a value that is set.
// `Defaults.apply` calls this; the helpers on `JSON` (`setDefault`, `ifPresent`, ...) are in Defaults.swift.

enum PlatformDefaults {
    static func apply(to object: inout JSON, _ kind: GroupVersionKind) {
        switch (kind.group, kind.kind) {
        case ("storage.k8s.io", "StorageClass"):
            object.setDefault("reclaimPolicy", "Delete", keepEmpty: true)
            object.setDefault("volumeBindingMode", "Immediate", keepEmpty: true)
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
        case ("resource.k8s.io", "ResourceClaim"):
            object.ifPresent("spec") { defaultResourceClaim(&$0) }
            object.ifPresent("status") { $0.ifPresent("allocation") { $0.ifPresent("devices", defaultResults) } }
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

    private static func defaultResults(_ devices: inout JSON) {
        devices.forEachElement("results") { $0.forEachElement("tolerations") { $0.setDefault("operator", "Equal") } }
    }

    private static func defaultDeviceRequest(_ request: inout JSON) {
        request.forEachElement("tolerations") { $0.setDefault("operator", "Equal") }
        request.setDefault("allocationMode", "ExactCount")
        if request["allocationMode"] == "ExactCount" { setDefaultIfZero(&request, "count", 1) }
    }
}
