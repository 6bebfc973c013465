// Checks the status that a kubelet or a controller writes for a pod: valid addresses and conditions, and no container
// that runs again after it has ended permanently.
import API
import Objects

enum PodStatusValidation {
    /// Each list of container statuses, and the spec's list of its containers: "" for ephemeral containers.
    static let containerLists: [(statuses: String, containers: String)] = [
        ("containerStatuses", "containers"), ("initContainerStatuses", "initContainers"),
        ("ephemeralContainerStatuses", "")
    ]

    static func check(_ new: JSON, _ old: JSON, _ issues: inout Issues) {
        PodUpdateValidation.validateAnnotationsUpdate(new, old, &issues)
        let path: FieldPath = "status"
        let status = new["status"] ?? [:]
        validateConditions(status[list: "conditions"], at: path["conditions"], &issues)
        validateNominatedNodeName(status, old, at: path["nominatedNodeName"], &issues)
        issues.nonNegativeGeneration(path["observedGeneration"], status["observedGeneration"])
        issues.immutable(path["qosClass"], status["qosClass"], old["status", "qosClass"])
        for (list, containers) in containerLists {
            validateStateTransitions(status, old, list, containers, at: path[list], &issues)
        }
        issues.addNewFaults(of: new, since: old, PodDeviceStatusValidation.validateClaims)
        validateAddresses(status[list: "podIPs"], old["status", "podIPs"], at: path["podIPs"], &issues)
        let hosts = status[list: "hostIPs"]
        if let first = hosts.first, first["ip"] != status["hostIP"] {
            issues.invalid(path["hostIPs"][0]["ip"], first["ip"], "must be equal to `hostIP`")
        }
        validateAddresses(hosts, old["status", "hostIPs"], at: path["hostIPs"], &issues)
        issues.addNewFaults(of: new, since: old, validateUsers)
        issues.addNewFaults(of: new, since: old, PodDeviceStatusValidation.validateHealth)
    }

    static func warnings(_ pod: JSON) -> [String] {
        var warnings: [String] = []
        for list in ["podIPs", "hostIPs"] {
            for (index, address) in (pod["status", list]?.elements ?? []).enumerated() {
                warnings += AddressRules.warnings(address[text: "ip"], at: FieldPath("status")[list][index]["ip"])
            }
        }
        return warnings
    }

    /// Checks the IDs with which the containers were started.
    private static func validateUsers(of pod: JSON, _ issues: inout Issues) {
        for (list, _) in containerLists {
            for (index, status) in (pod["status", list]?.elements ?? []).enumerated() {
                guard let user = status["user", "linux"], !user.isNull else { continue }
                let path: FieldPath = FieldPath("status")[list][index]["user.linux"]
                if pod["spec", "os", "name"]?.string == "windows" {
                    issues.forbidden(path, "cannot be set for a windows pod")
                    continue
                }
                for field in ["uid", "gid"] {
                    SecurityValidation.validateUserOrGroupID(user[field], at: path[field], &issues)
                }
                for (place, group) in user[list: "supplementalGroups"].enumerated() {
                    SecurityValidation.validateUserOrGroupID(group, at: path["supplementalGroups"][place], &issues)
                }
            }
        }
    }

    private static func validateConditions(_ list: [JSON], at path: FieldPath, _ issues: inout Issues) {
        for (i, condition) in list.enumerated() {
            issues.nonNegativeGeneration(path[i]["observedGeneration"], condition["observedGeneration"])
            let type = condition[text: "type"]
            if ["PodScheduled", "Ready", "Initialized"].contains(type) { continue }
            // `invalid` adds one error per problem in the list, so none for a valid value.
            issues.invalid(path[i]["Type"], .string(type), Names.qualifiedName(type))
        }
    }

    private static func validateNominatedNodeName(
        _ status: JSON, _ old: JSON, at path: FieldPath, _ issues: inout Issues
    ) {
        let name = status[text: "nominatedNodeName"]
        if name.isEmpty || status["nominatedNodeName"] == old["status", "nominatedNodeName"] { return }
        issues.invalid(path, .string(name), Names.dnsSubdomain(name))
        if !(old["spec", "nodeName"]?.string ?? "").isEmpty {
            issues.forbidden(path, "may not be set on pods that are already bound to a node")
        }
    }

    /// Rejects a terminated container that becomes waiting or running again, unless it may be restarted.
    /// `containersField` is "" for ephemeral containers.
    private static func validateStateTransitions(
        _ status: JSON, _ old: JSON, _ statusesField: String, _ containersField: String, at path: FieldPath,
        _ issues: inout Issues
    ) {
        let spec = old["spec"] ?? [:]
        let newStatuses = status[list: statusesField]
        for (i, oldStatus) in (old["status"]?[list: statusesField] ?? []).enumerated() {
            guard let terminated = oldStatus["state", "terminated"], !terminated.isNull,
                let newStatus = newStatuses.first(where: { $0["name"] == oldStatus["name"] }),
                newStatus["state", "terminated"].map(\.isNull) ?? true
            else { continue }
            let container = spec[list: containersField].first { $0["name"] == oldStatus["name"] }
            let exitCode: Int64 = terminated["exitCode"]?.int ?? 0
            if containersField.isEmpty || !RestartRules.allowsRestart(container, in: spec, exitCode: exitCode) {
                issues.forbidden(path[i]["state"], "may not be transitioned to non-terminated state")
            }
        }
    }

    /// Checks `podIPs` or `hostIPs`. The spelling of an address that is in the stored list `old` is not checked again.
    private static func validateAddresses(_ list: [JSON], _ old: JSON?, at path: FieldPath, _ issues: inout Issues) {
        let oldAddresses = Set((old?.elements ?? []).map { $0[text: "ip"] })
        let ips = list.map { $0[text: "ip"] }
        for (i, ip) in ips.enumerated() where !oldAddresses.contains(ip) {
            issues.invalid(path[i], .string(ip), Names.address(ip))
        }
        let families = ips.compactMap { IPAddress($0)?.isV4 }
        if families.count > 1 && (families.count > 2 || Set(families).count < 2) {
            issues.invalid(
                path, .array(ips.map { ["IP": .string($0)] }),
                "may specify no more than one IP for each IP family")
        }
    }
}

/// Decides whether a terminated container may be restarted, by its own restart rules or the pod's `restartPolicy`.
enum RestartRules {
    /// `container` is nil if the spec has no container of that name.
    static func allowsRestart(_ container: JSON?, in spec: JSON, exitCode: Int64) -> Bool {
        let allContainers = ContainerValidation.all(of: spec, at: .root).map(\.value)
        let restartsAll = allContainers.contains { container in
            container[list: "restartPolicyRules"].contains { $0["action"] == "RestartAllContainers" }
        }
        if restartsAll { return true }
        guard let container else { return false }
        for rule in container[list: "restartPolicyRules"] {
            let isListed = (rule["exitCodes"]?[list: "values"] ?? []).contains(.int(exitCode))
            // The rule matches if the code is listed with `In`, or not listed with `NotIn`.
            if isListed == (rule["exitCodes", "operator"] == "In") { return true }
        }
        switch container["restartPolicy"]?.string ?? spec[text: "restartPolicy"] {
        case "Never": return false
        case "OnFailure": return exitCode != 0
        default: return true
        }
    }
}

extension Issues {
    fileprivate mutating func nonNegativeGeneration(_ path: FieldPath, _ value: JSON?) {
        guard let number = value?.int, number < 0 else { return }
        invalid(path, value, "must be a non-negative integer")
    }
}
