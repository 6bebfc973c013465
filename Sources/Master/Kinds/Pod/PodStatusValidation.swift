// Checks the status that a kubelet or a controller writes for a pod: valid addresses and conditions, and no container
// that runs again after it has ended permanently.
import API
import Objects

enum PodStatusValidation {
    static func check(_ new: JSON, _ old: JSON, _ issues: inout Issues) {
        PodUpdateValidation.annotations(new, old, &issues)
        let path: FieldPath = "status"
        let status = new["status"] ?? [:]
        conditions(status[list: "conditions"], at: path["conditions"], &issues)
        nomination(status, old, at: path["nominatedNodeName"], &issues)
        issues.nonNegativeGeneration(path["observedGeneration"], status["observedGeneration"])
        issues.immutable(path["qosClass"], status["qosClass"], old["status", "qosClass"])
        for (list, containers) in [
            ("containerStatuses", "containers"), ("initContainerStatuses", "initContainers"),
            ("ephemeralContainerStatuses", "")
        ] {
            transitions(status, old, list, containers, at: path[list], &issues)
        }
        addresses(status[list: "podIPs"], old["status", "podIPs"], at: path["podIPs"], &issues)
        let hosts = status[list: "hostIPs"]
        if let first = hosts.first, first["ip"] != status["hostIP"] {
            issues.invalid(path["hostIPs"][0]["ip"], first["ip"], "must be equal to `hostIP`")
        }
        addresses(hosts, old["status", "hostIPs"], at: path["hostIPs"], &issues)
    }

    private static func conditions(_ list: [JSON], at path: FieldPath, _ issues: inout Issues) {
        for (i, condition) in list.enumerated() {
            issues.nonNegativeGeneration(path[i]["observedGeneration"], condition["observedGeneration"])
            let type = condition[text: "type"]
            if ["PodScheduled", "Ready", "Initialized"].contains(type) { continue }
            issues.invalid(path[i]["Type"], .string(type), Names.qualifiedName(type))
        }
    }

    private static func nomination(_ status: JSON, _ old: JSON, at path: FieldPath, _ issues: inout Issues) {
        let name = status[text: "nominatedNodeName"]
        if name.isEmpty || status["nominatedNodeName"] == old["status", "nominatedNodeName"] { return }
        issues.invalid(path, .string(name), Names.dnsSubdomain(name))
        if !(old["spec", "nodeName"]?.string ?? "").isEmpty {
            issues.forbidden(path, "may not be set on pods that are already bound to a node")
        }
    }

    private static func transitions(
        _ status: JSON, _ old: JSON, _ list: String, _ containers: String, at path: FieldPath, _ issues: inout Issues
    ) {
        let spec = old["spec"] ?? [:]
        let now = status[list: list]
        for (i, before) in (old["status"]?[list: list] ?? []).enumerated() {
            guard let ended = before["state", "terminated"], !ended.isNull,
                let next = now.first(where: { $0["name"] == before["name"] }),
                next["state", "terminated"].map(\.isNull) ?? true
            else { continue }
            let container = spec[list: containers].first { $0["name"] == before["name"] }
            if !RestartRules.allow(container, in: spec, exitCode: ended["exitCode"]?.int ?? 0) {
                issues.forbidden(path[i]["state"], "may not be transitioned to non-terminated state")
            }
        }
    }

    private static func addresses(_ list: [JSON], _ old: JSON?, at path: FieldPath, _ issues: inout Issues) {
        let known = Set((old?.elements ?? []).map { $0[text: "ip"] })
        let texts = list.map { $0[text: "ip"] }
        for (i, text) in texts.enumerated() where !known.contains(text) {
            issues.invalid(path[i], .string(text), Names.address(text))
        }
        let families = texts.compactMap { IPAddress($0)?.isV4 }
        if families.count > 1 && (families.count > 2 || Set(families).count < 2) {
            issues.invalid(
                path, .array(list.map { $0.printed(["IP"], stringFields: ["IP"]) }),
                "may specify no more than one IP for each IP family")
        }
    }
}

/// Decides whether a terminated container may be restarted, by its own restart rules or the pod's `restartPolicy`.
enum RestartRules {
    static func allow(_ container: JSON?, in spec: JSON, exitCode: Int64) -> Bool {
        let everyone = ContainerValidation.all(of: spec, at: .root).map(\.value)
        let restartsAll = everyone.contains { container in
            container[list: "restartPolicyRules"].contains { $0["action"] == "RestartAllContainers" }
        }
        if restartsAll { return true }
        guard let container else { return false }
        for rule in container[list: "restartPolicyRules"] {
            let isListed = (rule["exitCodes"]?[list: "values"] ?? []).contains(.int(exitCode))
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
