// Adds the fields that upstream serializes even when they are unset, because they are not optional in its Go types
// (`lastProbeTime: null`, `state: {}`). Typed clients send them back and compare objects, so Tern's objects must have
// them too. Never changes a value that is set.

enum ZeroFields {
    /// Adds the fields that upstream always serializes for this kind.
    static func fill(_ object: inout JSON, _ kind: GroupVersionKind) {
        switch (kind.group, kind.kind) {
        case ("", "Pod"): pod(&object)
        case ("", "Node"):
            conditions(&object, ["lastHeartbeatTime", "lastTransitionTime"])
            object.inside("status") { status in
                status.each("addresses") { address in for name in ["type", "address"] { address.zero(name, "") } }
            }
        case ("", "Namespace"), ("", "ReplicationController"), ("apps", "ReplicaSet"), ("apps", "DaemonSet"):
            conditions(&object, ["lastTransitionTime"])
        case ("apps", "Deployment"): conditions(&object, ["lastUpdateTime", "lastTransitionTime"])
        case ("", "Event"):
            for name in ["involvedObject", "source"] { object.zero(name, [:]) }
            for name in ["firstTimestamp", "lastTimestamp", "eventTime"] { object.zero(name, .null) }
            for name in ["reportingComponent", "reportingInstance"] { object.zero(name, "") }
            object.inside("series") { $0.zero("lastObservedTime", .null) }
        case ("discovery.k8s.io", "EndpointSlice"):
            for name in ["endpoints", "ports"] { object.zero(name, .null) }
            object.each("endpoints") { $0.zero("conditions", [:]) }
        case ("events.k8s.io", "Event"):
            for name in ["regarding", "deprecatedSource"] { object.zero(name, [:]) }
            for name in ["eventTime", "deprecatedFirstTimestamp", "deprecatedLastTimestamp"] {
                object.zero(name, .null)
            }
        case ("coordination.k8s.io", "Lease"): object.zero("spec", [:])
        case ("scheduling.k8s.io", "PriorityClass"): object.zero("value", 0)
        case ("rbac.authorization.k8s.io", "Role"), ("rbac.authorization.k8s.io", "ClusterRole"):
            object.zero("rules", .null)
        case ("admissionregistration.k8s.io", _): AdmissionDefaults.fillZeros(&object, kind.kind)
        default: PlatformDefaults.fillZeros(&object, kind)
        }
    }

    private static func pod(_ object: inout JSON) {
        object.inside("status") { status in
            status.each("conditions") { condition in
                for name in ["lastProbeTime", "lastTransitionTime"] { condition.zero(name, .null) }
            }
            for list in ["initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses"] {
                status.each(list) { container in
                    for name in ["state", "lastState"] {
                        container.zero(name, [:])
                        container.inside(name) { state(&$0) }
                    }
                }
            }
        }
    }

    private static func state(_ state: inout JSON) {
        state.inside("running") { $0.zero("startedAt", .null) }
        state.inside("terminated") { ended in
            for name in ["startedAt", "finishedAt"] { ended.zero(name, .null) }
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

extension JSON {
    /// Adds a member that is absent.
    mutating func zero(_ key: String, _ value: JSON) {
        guard case .object(let object) = self, object[key] == nil else { return }
        self[key] = value
    }
}
