// Validation of pod and container security contexts: users and groups, sysctls, and security profiles.
import API
import Objects

enum SecurityValidation {
    private static let idMax: Int64 = 2_147_483_647

    /// Checks the pod's security context, whose field path is `path`.
    static func validatePodContext(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        let context = spec["securityContext"] ?? [:]
        for field in ["fsGroup", "runAsUser", "runAsGroup"] {
            validateUserOrGroupID(context[field], at: path[field], &issues)
        }
        for (i, group) in context[list: "supplementalGroups"].enumerated() {
            validateUserOrGroupID(group, at: path["supplementalGroups"][i], &issues)
        }
        if spec["shareProcessNamespace"] == true && spec["hostPID"] == true {
            issues.invalid(
                path["shareProcessNamespace"], true, "ShareProcessNamespace and HostPID cannot both be enabled")
        }
        validateSysctls(context[list: "sysctls"], of: spec, at: path["sysctls"], &issues)
        issues.oneOf(path["fsGroupChangePolicy"], context["fsGroupChangePolicy"], ["Always", "OnRootMismatch"])
        validateSeccompProfile(context["seccompProfile"], at: path["seccompProfile"], &issues)
        WindowsValidation.validateWindowsOptions(context["windowsOptions"], at: path["windowsOptions"], &issues)
        validateAppArmorProfile(context["appArmorProfile"], at: path["appArmorProfile"], &issues)
        issues.oneOf(path["supplementalGroupsPolicy"], context["supplementalGroupsPolicy"], ["Merge", "Strict"])
        // Allow only `Recursive`. `MountOption` needs the feature gate SELinuxMount, which is off by default in
        // Kubernetes.
        issues.oneOf(path["seLinuxChangePolicy"], context["seLinuxChangePolicy"], ["Recursive"])
    }

    static func validateUserOrGroupID(_ value: JSON?, at path: FieldPath, _ issues: inout Issues) {
        guard let number = value?.int, number < 0 || number > idMax else { return }
        issues.invalid(path, .int(number), "must be between 0 and \(idMax), inclusive")
    }

    private static func validateSysctls(_ list: [JSON], of spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        var seen = Set<String>()
        let pattern = #"^([a-z0-9]([-_a-z0-9]*[a-z0-9])?[\./])*[a-z0-9]([-_a-z0-9]*[a-z0-9])?$"#
        for (i, sysctl) in list.enumerated() {
            let name = sysctl[text: "name"]
            if name.isEmpty {
                issues.required(path[i]["name"])
            } else if !isValidSysctlName(name) {
                issues.invalid(
                    path[i]["name"], .string(name), "must have at most 253 characters and match regex \(pattern)")
            } else if seen.contains(name) {
                issues.duplicate(path[i]["name"], .string(name))
            }
            seen.insert(name)
            for (field, isInNamespace) in [("hostNetwork", isNetworkSysctl), ("hostIPC", isIPCSysctl)]
            where spec[field] == true && isInNamespace(name) {
                issues.invalid(path[i]["name"], .string(name), "may not be specified when '\(field)' is true")
            }
        }
    }

    private static func isNetworkSysctl(_ name: String) -> Bool { withDotSeparators(name).hasPrefix("net.") }

    private static let ipcSysctls: Set<String> = [
        "kernel.sem", "kernel.shmall", "kernel.shmmax", "kernel.shmmni", "kernel.shm_rmid_forced", "kernel.msgmax",
        "kernel.msgmnb", "kernel.msgmni", "kernel.shm", "kernel.msg"
    ]

    private static func isIPCSysctl(_ name: String) -> Bool {
        let name = withDotSeparators(name)
        return ipcSysctls.contains(name) || name.hasPrefix("fs.mqueue.")
    }

    /// Converts a sysctl name that is written with slashes to the equivalent form with dots.
    private static func withDotSeparators(_ name: String) -> String {
        guard let first = name.first(where: { $0 == "." || $0 == "/" }), first == "/" else { return name }
        // Swap the two separators.
        return String(name.map { $0 == "/" ? "." : ($0 == "." ? "/" : $0) })
    }

    private static func isValidSysctlName(_ name: String) -> Bool {
        guard name.utf8.count <= 253 else { return false }
        return name.split(omittingEmptySubsequences: false) { $0 == "." || $0 == "/" }.allSatisfy { part in
            guard let first = part.utf8.first, let last = part.utf8.last else { return false }
            let isAlphanumeric: (UInt8) -> Bool = { Names.isLowercaseLetter($0) || Names.isDigit($0) }
            return isAlphanumeric(first) && isAlphanumeric(last)
                && part.utf8.allSatisfy { isAlphanumeric($0) || $0 == UInt8(ascii: "-") || $0 == UInt8(ascii: "_") }
        }
    }

    private static func validateSeccompProfile(_ profile: JSON?, at path: FieldPath, _ issues: inout Issues) {
        guard let profile, !profile.isNull else { return }
        let types = ["Localhost", "RuntimeDefault", "Unconfined"]
        if profile[text: "type"].isEmpty {
            issues.required(path["type"], "type is required when seccompProfile is set")
        } else {
            issues.oneOf(path["type"], profile["type"], types)
        }
        let file = profile["localhostProfile"]?.string
        if profile["type"] == "Localhost" {
            if let file {
                issues.validateDescendingPath(path["localhostProfile"], file)
            } else {
                issues.required(path["localhostProfile"], "must be set when seccomp type is Localhost")
            }
        } else if file != nil {
            issues.invalid(
                path["localhostProfile"], profile.printed(["type", "localhostProfile"], stringFields: ["type"]),
                "can only be set when seccomp type is Localhost")
        }
    }

    static func validateAppArmorProfile(_ profile: JSON?, at path: FieldPath, _ issues: inout Issues) {
        guard let profile, !profile.isNull else { return }
        let profilePath = path["localhostProfile"]
        let name = profile["localhostProfile"]?.string
        switch profile[text: "type"] {
        case "Localhost":
            let isPadded = name?.first?.isWhitespace == true || name?.last?.isWhitespace == true
            if let name, isPadded {
                issues.invalid(profilePath, .string(name), "must not be padded with whitespace")
            } else if (name ?? "").isEmpty {
                issues.required(profilePath, "must be set when AppArmor type is Localhost")
            }
            if (name ?? "").utf8.count > 4095 { issues.tooLong(profilePath, bytesMax: 4095) }
        case "RuntimeDefault", "Unconfined":
            if let name {
                issues.invalid(profilePath, .string(name), "can only be set when AppArmor type is Localhost")
            }
        case "": issues.required(path["type"], "type is required when appArmorProfile is set")
        case let other:
            issues.unsupported(path["type"], .string(other), ["Localhost", "RuntimeDefault", "Unconfined"])
        }
    }
}

// Containers.
extension SecurityValidation {
    /// The fields of a security context in the order in which error messages print them.
    private static let containerContextFields = [
        "capabilities", "privileged", "seLinuxOptions", "windowsOptions", "runAsUser", "runAsGroup", "runAsNonRoot",
        "readOnlyRootFilesystem", "allowPrivilegeEscalation", "procMount", "seccompProfile", "appArmorProfile"
    ]

    /// `usesHostUsers` is false if the pod has its own user namespace (`hostUsers: false`).
    static func validateContainerContext(
        _ context: JSON?, usesHostUsers: Bool, at path: FieldPath, _ issues: inout Issues
    ) {
        guard let context, !context.isNull else { return }
        for field in ["runAsUser", "runAsGroup"] { validateUserOrGroupID(context[field], at: path[field], &issues) }
        issues.oneOf(path["procMount"], context["procMount"], ["Default", "Unmasked"])
        if usesHostUsers && context["procMount"] == "Unmasked" {
            issues.invalid(path["procMount"], "Unmasked", "`hostUsers` must be false to use `Unmasked`")
        }
        validateSeccompProfile(context["seccompProfile"], at: path["seccompProfile"], &issues)
        if context["allowPrivilegeEscalation"] == false {
            let detail = "cannot set `allowPrivilegeEscalation` to false and"
            if context["privileged"] == true {
                issues.invalid(path, context.printed(containerContextFields), "\(detail) `privileged` to true")
            }
            for capability in context["capabilities", "add"]?.elements ?? [] where capability == "CAP_SYS_ADMIN" {
                issues.invalid(
                    path, context.printed(containerContextFields), "\(detail) `capabilities.Add` CAP_SYS_ADMIN")
            }
        }
        WindowsValidation.validateWindowsOptions(context["windowsOptions"], at: path["windowsOptions"], &issues)
        validateAppArmorProfile(context["appArmorProfile"], at: path["appArmorProfile"], &issues)
    }
}
