// Adds the fields that upstream serializes even when they are unset, because they are not optional in its Go types
// (`lastProbeTime: null`, `state: {}`). Typed clients send them back and compare objects, so Tern's objects must have
// them too. Never changes a value that is set.

enum ZeroFields {
    /// Adds the fields that upstream always serializes for this kind.
    /// `ifPresent` and `forEachElement` (Defaults.swift) change a member in place, and do nothing if it is absent.
    static func add(_ object: inout JSON, _ kind: GroupVersionKind) {
        switch (kind.group, kind.kind) {
        case ("", "Pod"): addPodFields(&object)
        case ("", "Node"):
            addNullConditionTimes(&object, ["lastHeartbeatTime", "lastTransitionTime"])
            object.ifPresent("status") { status in
                status.forEachElement("addresses") { address in
                    for name in ["type", "address"] { address.setIfAbsent(name, "") }
                }
            }
        case ("", "Namespace"), ("", "ReplicationController"), ("apps", "ReplicaSet"), ("apps", "DaemonSet"):
            addNullConditionTimes(&object, ["lastTransitionTime"])
        case ("apps", "Deployment"): addNullConditionTimes(&object, ["lastUpdateTime", "lastTransitionTime"])
        case ("", "Event"):
            for name in ["involvedObject", "source"] { object.setIfAbsent(name, [:]) }
            for name in ["firstTimestamp", "lastTimestamp", "eventTime"] { object.setIfAbsent(name, .null) }
            for name in ["reportingComponent", "reportingInstance"] { object.setIfAbsent(name, "") }
            object.ifPresent("series") { $0.setIfAbsent("lastObservedTime", .null) }
        case ("discovery.k8s.io", "EndpointSlice"):
            for name in ["endpoints", "ports"] { object.setIfAbsent(name, .null) }
            object.forEachElement("endpoints") { $0.setIfAbsent("conditions", [:]) }
        case ("events.k8s.io", "Event"):
            for name in ["regarding", "deprecatedSource"] { object.setIfAbsent(name, [:]) }
            for name in ["eventTime", "deprecatedFirstTimestamp", "deprecatedLastTimestamp"] {
                object.setIfAbsent(name, .null)
            }
        case ("coordination.k8s.io", "Lease"): object.setIfAbsent("spec", [:])
        case ("scheduling.k8s.io", "PriorityClass"): object.setIfAbsent("value", 0)
        case ("rbac.authorization.k8s.io", "Role"), ("rbac.authorization.k8s.io", "ClusterRole"):
            object.setIfAbsent("rules", .null)
        case ("admissionregistration.k8s.io", _): AdmissionDefaults.addZeroFields(&object, kind.kind)
        default: PlatformDefaults.addZeroFields(&object, kind)
        }
    }

    private static func addPodFields(_ object: inout JSON) {
        object.ifPresent("status") { status in
            status.forEachElement("conditions") { condition in
                for name in ["lastProbeTime", "lastTransitionTime"] { condition.setIfAbsent(name, .null) }
            }
            for list in ["initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses"] {
                status.forEachElement(list) { container in
                    for name in ["state", "lastState"] {
                        container.setIfAbsent(name, [:])
                        container.ifPresent(name) { addContainerStateFields(&$0) }
                    }
                }
            }
        }
    }

    private static func addContainerStateFields(_ state: inout JSON) {
        state.ifPresent("running") { $0.setIfAbsent("startedAt", .null) }
        state.ifPresent("terminated") { terminated in
            for name in ["startedAt", "finishedAt"] { terminated.setIfAbsent(name, .null) }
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

extension JSON {
    /// Adds a member that is absent.
    mutating func setIfAbsent(_ key: String, _ value: JSON) {
        guard case .object(let object) = self, object[key] == nil else { return }
        self[key] = value
    }
}
