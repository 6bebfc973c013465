// Validation of `spec.os`, of the security settings that each OS forbids, and of Windows-only options. Tern has no
// Windows nodes, but validates these fields because manifests for mixed clusters contain them.
import API
import Objects

enum WindowsValidation {
    private static let linuxOnlyPodFields = [
        "appArmorProfile", "seLinuxOptions", "hostUsers", "hostPID", "hostIPC", "seccompProfile", "fsGroup",
        "fsGroupChangePolicy", "sysctls", "shareProcessNamespace", "runAsUser", "runAsGroup", "supplementalGroups",
        "supplementalGroupsPolicy", "seLinuxChangePolicy"
    ]
    private static let linuxOnlyContainerFields = [
        "appArmorProfile", "seLinuxOptions", "seccompProfile", "capabilities", "readOnlyRootFilesystem", "privileged",
        "allowPrivilegeEscalation", "procMount", "runAsUser", "runAsGroup"
    ]
    /// These fields are in the spec itself, not in its security context.
    private static let specLevelFields: Set<String> = ["hostUsers", "hostPID", "hostIPC", "shareProcessNamespace"]

    /// Checks `spec.os` and the fields that depend on it.
    static func validateOS(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        guard let system = spec["os"], !system.isNull else { return }
        switch system[text: "name"] {
        case "": issues.required(path["os"]["name"])
        case "linux": validateLinuxPod(spec, at: path, &issues)
        case "windows": validateWindowsPod(spec, at: path, &issues)
        case let other: issues.unsupported(path["os"], .string(other), ["linux", "windows"])
        }
    }

    private static func validateLinuxPod(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        let contexts =
            [(spec["securityContext"], path)]
            + ContainerValidation.all(of: spec, at: path).map { ($0.value["securityContext"], $0.path) }
        for (context, ownerPath) in contexts where context?.has("windowsOptions") == true {
            issues.forbidden(
                ownerPath["securityContext"]["windowsOptions"], "windows options cannot be set for a linux pod")
        }
    }

    private static func validateWindowsPod(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        let detail = "cannot be set for a windows pod"
        for field in linuxOnlyPodFields {
            let isSpecLevel = specLevelFields.contains(field)
            let parent = isSpecLevel ? spec : spec["securityContext"] ?? [:]
            // These two may be present as long as they are false.
            let isHostNamespace = field == "hostPID" || field == "hostIPC"
            let isSet = isHostNamespace ? parent[field] == true : parent.has(field)
            guard isSet else { continue }
            issues.forbidden(isSpecLevel ? path[field] : path["securityContext"][field], detail)
        }
        for container in ContainerValidation.all(of: spec, at: path) {
            guard let context = container.value["securityContext"] else { continue }
            for field in linuxOnlyContainerFields where context.has(field) {
                issues.forbidden(container.path["securityContext"][field], detail)
            }
        }
    }

    /// Checks `hostProcess`: it must apply to all containers of a pod or to none, and needs the host's network.
    static func validateHostProcess(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        let podValue = spec["securityContext", "windowsOptions", "hostProcess"]?.bool
        let containers = ContainerValidation.all(of: spec, at: path)
        var hostProcessCount = 0
        for container in containers {
            let containerValue = container.value["securityContext", "windowsOptions", "hostProcess"]?.bool
            if let containerValue, let podValue, containerValue != podValue {
                issues.invalid(
                    container.path["securityContext"]["windowsOptions"]["hostProcess"], .bool(containerValue),
                    "pod hostProcess value must be identical if both are specified, was \(podValue)")
            }
            if containerValue ?? podValue ?? false { hostProcessCount += 1 }
        }
        if hostProcessCount == 0 { return }
        if hostProcessCount != containers.count {
            let detail =
                "If pod contains any hostProcess containers then all containers must be HostProcess containers"
            issues.invalid(path, "", detail)
        }
        if spec["hostNetwork"] != true {
            issues.invalid(
                path["hostNetwork"], false, "hostNetwork must be true if pod contains any hostProcess containers")
        }
    }

    static func validateWindowsOptions(_ options: JSON?, at path: FieldPath, _ issues: inout Issues) {
        guard let options, !options.isNull else { return }
        if let name = options["gmsaCredentialSpecName"]?.string {
            // `invalid` adds one error per problem in the list, so none for a valid value.
            issues.invalid(path["gmsaCredentialSpecName"], .string(name), Names.dnsSubdomain(name))
        }
        if let text = options["gmsaCredentialSpec"]?.string {
            let credentialPath = path["gmsaCredentialSpec"]
            if text.isEmpty {
                issues.invalid(credentialPath, "", "gmsaCredentialSpec cannot be an empty string")
            } else if text.utf8.count > 64 * 1024 {
                issues.invalid(credentialPath, .string(text), "gmsaCredentialSpec size must be under 64 KiB")
            }
        }
        guard let name = options["runAsUserName"]?.string else { return }
        for problem in userNameProblems(name) {
            issues.invalid(path["runAsUserName"], .string(name), "runAsUserName\(problem)")
        }
    }

    /// Checks a Windows `user` or `domain\user`. Each message is meant to follow the name of the field.
    private static func userNameProblems(_ name: String) -> [String] {
        if name.isEmpty { return [" cannot be an empty string"] }
        if name.utf8.contains(where: { $0 < 32 || $0 == 127 }) { return [" cannot contain control characters"] }
        let parts = name.split(separator: "\\", omittingEmptySubsequences: false)
        if parts.count > 2 { return [" cannot contain more than one backslash"] }
        var problems: [String] = []
        if parts.count == 2 {
            if parts[0].utf8.count >= 256 { problems.append("'s Domain length must be under 256 characters") }
            if !isDomain(parts[0]) { problems.append("'s Domain doesn't match the NetBios nor the DNS format") }
        }
        let user = parts[parts.count - 1]
        if user.isEmpty {
            problems.append("'s User cannot be empty")
        } else if user.utf8.count > 104 {
            problems.append("'s User length must not be longer than 104 characters")
        }
        if !user.isEmpty && user.allSatisfy({ $0 == "." || $0 == " " }) {
            problems.append("'s User cannot contain only periods or spaces")
        }
        if user.contains(where: { #""/\:;|=,+*?<>@[]"#.contains($0) }) {
            problems.append(#"'s User cannot contain the following characters: "/\:;|=,+*?<>@[]"#)
        }
        return problems
    }

    private static func isDomain(_ domain: Substring) -> Bool {
        let isNetBios =
            (1...15).contains(domain.unicodeScalars.count) && domain.first != "."
            && !domain.contains { #"\/:*?"<>|"#.contains($0) }
        let labels = domain.split(separator: ".", omittingEmptySubsequences: false)
        return isNetBios || labels.allSatisfy { Names.dnsLabel($0.lowercased()).isEmpty }
    }
}
