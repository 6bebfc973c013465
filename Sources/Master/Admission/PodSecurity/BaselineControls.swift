// The checks of the Pod Security level `baseline`, which prevents known privilege escalations. They are listed in the
// order of Kubernetes' messages.
import API
import Kinds
import Objects

extension PodSecurityStandards {
    private typealias Text = PodSecurityText

    /// Each version of a check applies from Kubernetes `1.<minor>` on. A check returns nil if the pod complies.
    static let baseline: [PodSecurityControl] = [
        .init(name: "appArmorProfile", versions: [.init(minor: 0, check: appArmor)]),
        .init(name: "capabilities", versions: [.init(minor: 0, check: capabilities)]),
        .init(name: "hostNamespaces", versions: [.init(minor: 0, check: hostNamespaces)]),
        .init(name: "hostPathVolumes", versions: [.init(minor: 0, check: hostPaths)]),
        .init(name: "hostPorts", versions: [.init(minor: 0, check: hostPorts)]),
        .init(name: "hostProbes", versions: [.init(minor: 34, check: hostProbes)]),
        .init(name: "privileged", versions: [.init(minor: 0, check: privileged)]),
        .init(
            name: "procMount",
            versions: [
                .init(minor: 0, check: procMount), .init(minor: 35) { $0.hasUserNamespace ? nil : procMount($0) }
            ]),
        .init(
            name: "seLinuxOptions",
            versions: [
                .init(minor: 0) { seLinux($0, types: seLinuxTypes) },
                .init(minor: 31) { seLinux($0, types: seLinuxTypes.union(["container_engine_t"])) }
            ]),
        .init(
            name: "seccompProfile",
            versions: [.init(minor: 0, check: seccompAnnotations), .init(minor: 19, check: seccomp)]),
        .init(
            name: "sysctls",
            versions: [
                .init(minor: 0) { sysctls($0, safe: safeSysctls) },
                .init(minor: 27) { sysctls($0, safe: safeSysctls27) },
                .init(minor: 29) { sysctls($0, safe: safeSysctls29) },
                .init(minor: 32) { sysctls($0, safe: safeSysctls32) }
            ]),
        .init(name: "windowsHostProcess", versions: [.init(minor: 0, check: hostProcess)])
    ]

    private static func appArmor(_ pod: PodSecurityInput) -> PodSecurityViolation? {
        func forbiddenType(_ securityContext: JSON?) -> String? {
            guard let profile = securityContext?["appArmorProfile"], !profile.isNull else { return nil }
            let type = profile[text: "type"]
            return ["RuntimeDefault", "Localhost"].contains(type) ? nil : type
        }
        let containers = pod.containerNames { forbiddenType($0["securityContext"]) != nil }
        let types = Set(
            ([pod.securityContext] + pod.containers.map { $0["securityContext"] }).compactMap(forbiddenType)
        ).sorted()
        let annotations = pod.annotations.filter { key, value in
            key.hasPrefix(AppArmorAnnotation.prefix) && !value.isEmpty && value != "runtime/default"
                && !value.hasPrefix("localhost/")
        }
        let forbiddenValues = types + annotations.map { "\($0.key)=\(Go.quote($0.value))" }.sorted()
        if forbiddenValues.isEmpty { return nil }
        var offenders = [Text.offenders(pod: forbiddenType(pod.securityContext) != nil, containers)].compactMap(\.self)
        if !annotations.isEmpty { offenders.append(annotations.count == 1 ? "annotation" : "annotations") }
        return PodSecurityViolation(
            reason: forbiddenValues.count == 1 ? "forbidden AppArmor profile" : "forbidden AppArmor profiles",
            detail:
                "\(offenders.joined(separator: " and ")) must not set AppArmor profile type to "
                + Text.quoted(forbiddenValues))
    }

    private static let defaultCapabilities: Set<String> = [
        "AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE", "SETFCAP",
        "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT"
    ]

    private static func capabilities(_ pod: PodSecurityInput) -> PodSecurityViolation? {
        func forbiddenAdded(_ container: JSON) -> Set<String> {
            addedCapabilities(container).subtracting(defaultCapabilities)
        }
        let violating = pod.containerNames { !forbiddenAdded($0).isEmpty }
        if violating.isEmpty { return nil }
        let names = Text.quoted(Set(pod.containers.flatMap(forbiddenAdded)).sorted())
        return PodSecurityViolation(
            reason: "non-default capabilities",
            detail: "\(Text.containers(violating)) must not include \(names) in securityContext.capabilities.add")
    }

    static func addedCapabilities(_ container: JSON) -> Set<String> {
        Set(container["securityContext", "capabilities", "add"]?.elements.compactMap(\.string) ?? [])
    }

    private static func hostNamespaces(_ pod: PodSecurityInput) -> PodSecurityViolation? {
        let shared = ["hostNetwork", "hostPID", "hostIPC"].filter { pod.spec[$0] == true }.map { "\($0)=true" }
        if shared.isEmpty { return nil }
        return PodSecurityViolation(reason: "host namespaces", detail: shared.joined(separator: ", "))
    }

    private static func hostPaths(_ pod: PodSecurityInput) -> PodSecurityViolation? {
        let names = pod.spec[list: "volumes"].filter { $0.has("hostPath") }.map { $0[text: "name"] }
        if names.isEmpty { return nil }
        return PodSecurityViolation(
            reason: "hostPath volumes", detail: "\(names.count == 1 ? "volume" : "volumes") \(Text.quoted(names))")
    }

    private static func hostPorts(_ pod: PodSecurityInput) -> PodSecurityViolation? {
        func ports(_ container: JSON) -> [String] {
            container[list: "ports"].compactMap { $0["hostPort"]?.int }.filter { $0 != 0 }.map(String.init)
        }
        let violating = pod.containerNames { !ports($0).isEmpty }
        if violating.isEmpty { return nil }
        let numbers = Set(pod.containers.flatMap(ports)).sorted()
        let noun = numbers.count == 1 ? "hostPort" : "hostPorts"
        return PodSecurityViolation(
            reason: "hostPort",
            detail: "\(containersUse(violating)) \(noun) \(numbers.joined(separator: ", "))")
    }

    private static func containersUse(_ containers: [String]) -> String {
        "\(Text.containers(containers)) \(containers.count == 1 ? "uses" : "use")"
    }

    /// Forbids probes and lifecycle hooks that set a `host`.
    private static func hostProbes(_ pod: PodSecurityInput) -> PodSecurityViolation? {
        func hosts(_ container: JSON) -> [String] {
            let handlers =
                ["livenessProbe", "readinessProbe", "startupProbe"].map { container[$0] }
                + ["postStart", "preStop"].map { container["lifecycle", $0] }
            return handlers.flatMap { handler in
                ["httpGet", "tcpSocket"].compactMap { handler?[$0, "host"]?.string }.filter { !$0.isEmpty }
            }
        }
        let violating = Set(pod.containerNames { !hosts($0).isEmpty }).sorted()
        if violating.isEmpty { return nil }
        let names = Set(pod.containers.flatMap(hosts)).sorted()
        let noun = names.count == 1 ? "probe or lifecycle host" : "probe or lifecycle hosts"
        return PodSecurityViolation(
            reason: "probe or lifecycle host", detail: "\(containersUse(violating)) \(noun) \(Text.quoted(names))")
    }

    private static func privileged(_ pod: PodSecurityInput) -> PodSecurityViolation? {
        let violating = pod.containerNames { $0["securityContext", "privileged"] == true }
        if violating.isEmpty { return nil }
        return PodSecurityViolation(
            reason: "privileged", detail: "\(Text.containers(violating)) must not set securityContext.privileged=true")
    }

    static func procMount(_ pod: PodSecurityInput) -> PodSecurityViolation? {
        func type(_ container: JSON) -> String? {
            container["securityContext", "procMount"]?.string.flatMap { $0 == "Default" ? nil : $0 }
        }
        let violating = pod.containerNames { type($0) != nil }
        if violating.isEmpty { return nil }
        let types = Text.quoted(Set(pod.containers.compactMap(type)).sorted())
        return PodSecurityViolation(
            reason: "procMount",
            detail: "\(Text.containers(violating)) must not set securityContext.procMount to \(types)")
    }

    private static func hostProcess(_ pod: PodSecurityInput) -> PodSecurityViolation? {
        func isViolating(_ securityContext: JSON?) -> Bool { securityContext?["windowsOptions", "hostProcess"] == true }
        let containers = pod.containerNames { isViolating($0["securityContext"]) }
        guard let offenders = Text.offenders(pod: isViolating(pod.securityContext), containers) else { return nil }
        return PodSecurityViolation(
            reason: "hostProcess", detail: "\(offenders) must not set securityContext.windowsOptions.hostProcess=true")
    }
}

// Kernel: SELinux, seccomp, sysctls.
extension PodSecurityStandards {
    private static let seLinuxTypes: Set<String> = ["", "container_t", "container_init_t", "container_kvm_t"]
    private static let safeSysctls: Set<String> = [
        "kernel.shm_rmid_forced", "net.ipv4.ip_local_port_range", "net.ipv4.tcp_syncookies",
        "net.ipv4.ping_group_range", "net.ipv4.ip_unprivileged_port_start"
    ]
    private static let safeSysctls27 = safeSysctls.union(["net.ipv4.ip_local_reserved_ports"])
    private static let safeSysctls29 = safeSysctls27.union([
        "net.ipv4.tcp_keepalive_time", "net.ipv4.tcp_fin_timeout", "net.ipv4.tcp_keepalive_intvl",
        "net.ipv4.tcp_keepalive_probes"
    ])
    private static let safeSysctls32 = safeSysctls29.union(["net.ipv4.tcp_rmem", "net.ipv4.tcp_wmem"])

    private static func seLinux(_ pod: PodSecurityInput, types: Set<String>) -> PodSecurityViolation? {
        func options(_ securityContext: JSON?) -> JSON { securityContext?["seLinuxOptions"] ?? [:] }
        func isViolating(_ options: JSON) -> Bool {
            !types.contains(options[text: "type"]) || !options[text: "user"].isEmpty || !options[text: "role"].isEmpty
        }
        let all = [options(pod.securityContext)] + pod.containers.map { options($0["securityContext"]) }
        let containers = pod.containerNames { isViolating(options($0["securityContext"])) }
        guard let offenders = Text.offenders(pod: isViolating(all[0]), containers) else { return nil }
        let forbiddenTypes = Set(all.map { $0[text: "type"] }).subtracting(types).sorted()
        let noun = forbiddenTypes.count == 1 ? "type" : "types"
        var problems: [String] = forbiddenTypes.isEmpty ? [] : ["\(noun) \(Text.quoted(forbiddenTypes))"]
        for member in ["user", "role"] where all.contains(where: { !$0[text: member].isEmpty }) {
            problems.append("\(member) may not be set")
        }
        return PodSecurityViolation(
            reason: "seLinuxOptions",
            detail: "\(offenders) set forbidden securityContext.seLinuxOptions: \(problems.joined(separator: "; "))")
    }

    /// Checks the annotations that named seccomp profiles before Kubernetes 1.19.
    private static func seccompAnnotations(_ pod: PodSecurityInput) -> PodSecurityViolation? {
        let keys =
            [PodAnnotationValidation.seccompPod]
            + pod.containers.map { PodAnnotationValidation.seccompContainer + $0[text: "name"] }
        let violating = Set(keys).compactMap { key -> String? in
            guard let value = pod.annotations[key], !["runtime/default", "docker/default"].contains(value),
                !value.hasPrefix("localhost/")
            else { return nil }
            return "\(key)=\(Go.quote(value))"
        }.sorted()
        if violating.isEmpty { return nil }
        let noun = violating.count == 1 ? "annotation" : "annotations"
        return PodSecurityViolation(
            reason: "seccompProfile", detail: "forbidden \(noun) \(violating.joined(separator: ", "))")
    }

    /// Returns the type of the context's seccomp profile if that type is forbidden, and otherwise nil.
    static func forbiddenSeccompType(_ securityContext: JSON?) -> String? {
        guard let profile = securityContext?["seccompProfile"], !profile.isNull else { return nil }
        let type = profile[text: "type"]
        return ["Localhost", "RuntimeDefault"].contains(type) ? nil : type
    }

    static func seccomp(_ pod: PodSecurityInput) -> PodSecurityViolation? {
        let containers = pod.containerNames { forbiddenSeccompType($0["securityContext"]) != nil }
        guard let offenders = Text.offenders(pod: forbiddenSeccompType(pod.securityContext) != nil, containers) else {
            return nil
        }
        let types = ([pod.securityContext] + pod.containers.map { $0["securityContext"] }).compactMap(
            forbiddenSeccompType)
        return PodSecurityViolation(
            reason: "seccompProfile",
            detail:
                "\(offenders) must not set securityContext.seccompProfile.type to \(Text.quoted(Set(types).sorted()))")
    }

    private static func sysctls(_ pod: PodSecurityInput, safe: Set<String>) -> PodSecurityViolation? {
        let names = (pod.securityContext?[list: "sysctls"] ?? []).map { $0[text: "name"] }.filter { !safe.contains($0) }
        if names.isEmpty { return nil }
        return PodSecurityViolation(reason: "forbidden sysctls", detail: names.joined(separator: ", "))
    }
}
