// The checks that the Pod Security level `restricted` adds to `baseline`. They are listed in the order of Kubernetes'
// messages.
import API
import Objects

extension PodSecurityStandards {
    private typealias Text = PodSecurityText

    /// Each version of a check applies from Kubernetes `1.<minor>` on. A check returns nil if the pod complies.
    static let restricted: [PodSecurityControl] = [
        .init(
            name: "allowPrivilegeEscalation",
            versions: [
                .init(minor: 8, check: privilegeEscalation),
                .init(minor: 25) { $0.isWindows ? nil : privilegeEscalation($0) }
            ]),
        .init(
            name: "capabilities_restricted", replaces: "capabilities",
            versions: [
                .init(minor: 22, check: restrictedCapabilities),
                .init(minor: 25) { $0.isWindows ? nil : restrictedCapabilities($0) }
            ]),
        .init(name: "procMount_restricted", replaces: "procMount", versions: [.init(minor: 35, check: procMount)]),
        .init(
            name: "restrictedVolumes", replaces: "hostPathVolumes",
            versions: [.init(minor: 0, check: restrictedVolumes)]),
        .init(
            name: "runAsNonRoot",
            versions: [
                .init(minor: 0, check: runAsNonRoot), .init(minor: 35) { $0.hasUserNamespace ? nil : runAsNonRoot($0) }
            ]),
        .init(
            name: "runAsUser",
            versions: [
                .init(minor: 23, check: runAsUser), .init(minor: 35) { $0.hasUserNamespace ? nil : runAsUser($0) }
            ]),
        .init(
            name: "seccompProfile_restricted", replaces: "seccompProfile",
            versions: [
                .init(minor: 19, check: restrictedSeccomp),
                .init(minor: 25) { $0.isWindows ? nil : restrictedSeccomp($0) }
            ])
    ]

    private static func privilegeEscalation(_ pod: PodSecurityInput) -> PodSecurityViolation? {
        let violating = pod.containerNames { $0["securityContext", "allowPrivilegeEscalation"] != false }
        if violating.isEmpty { return nil }
        return PodSecurityViolation(
            reason: "allowPrivilegeEscalation != false",
            detail: "\(Text.containers(violating)) must set securityContext.allowPrivilegeEscalation=false")
    }

    private static func restrictedCapabilities(_ pod: PodSecurityInput) -> PodSecurityViolation? {
        let notDroppingAll = pod.containerNames { container in
            !(container["securityContext", "capabilities", "drop"]?.elements ?? []).contains("ALL")
        }
        func forbiddenAdded(_ container: JSON) -> Set<String> {
            addedCapabilities(container).subtracting(["NET_BIND_SERVICE"])
        }
        let adding = pod.containerNames { !forbiddenAdded($0).isEmpty }
        var details: [String] = []
        if !notDroppingAll.isEmpty {
            details.append(#"\#(Text.containers(notDroppingAll)) must set securityContext.capabilities.drop=["ALL"]"#)
        }
        if !adding.isEmpty {
            let names = Text.quoted(Set(pod.containers.flatMap(forbiddenAdded)).sorted())
            details.append(
                "\(Text.containers(adding)) must not include \(names) in securityContext.capabilities.add")
        }
        if details.isEmpty { return nil }
        return PodSecurityViolation(
            reason: "unrestricted capabilities", detail: details.joined(separator: "; "))
    }

    private static let allowedVolumeTypes = [
        "configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "image", "persistentVolumeClaim", "projected",
        "secret"
    ]

    private static func restrictedVolumes(_ pod: PodSecurityInput) -> PodSecurityViolation? {
        let violating = pod.spec[list: "volumes"].filter { volume in !allowedVolumeTypes.contains(where: volume.has) }
        if violating.isEmpty { return nil }
        let names = violating.map { $0[text: "name"] }
        let types = Set(violating.map { $0.object?.keys.first { $0 != "name" } ?? "unknown" }).sorted()
        let subject = "\(names.count == 1 ? "volume" : "volumes") \(Text.quoted(names))"
        let noun = types.count == 1 ? "restricted volume type" : "restricted volume types"
        return PodSecurityViolation(
            reason: "restricted volume types",
            detail: "\(subject) \(names.count == 1 ? "uses" : "use") \(noun) \(Text.quoted(types))")
    }

    private static func runAsNonRoot(_ pod: PodSecurityInput) -> PodSecurityViolation? {
        func setting(_ securityContext: JSON?) -> Bool? { securityContext?["runAsNonRoot"]?.bool }
        let reason = "runAsNonRoot != true"
        let explicit = pod.containerNames { setting($0["securityContext"]) == false }
        if let offenders = Text.offenders(pod: setting(pod.securityContext) == false, explicit) {
            return PodSecurityViolation(
                reason: reason, detail: "\(offenders) must not set securityContext.runAsNonRoot=false")
        }
        let unset =
            setting(pod.securityContext) == true ? [] : pod.containerNames { setting($0["securityContext"]) == nil }
        if unset.isEmpty { return nil }
        return PodSecurityViolation(
            reason: reason, detail: "pod or \(Text.containers(unset)) must set securityContext.runAsNonRoot=true")
    }

    private static func runAsUser(_ pod: PodSecurityInput) -> PodSecurityViolation? {
        let containers = pod.containerNames { $0["securityContext", "runAsUser"] == 0 }
        guard let offenders = Text.offenders(pod: pod.securityContext?["runAsUser"] == 0, containers) else {
            return nil
        }
        return PodSecurityViolation(reason: "runAsUser=0", detail: "\(offenders) must not set runAsUser=0")
    }

    private static func restrictedSeccomp(_ pod: PodSecurityInput) -> PodSecurityViolation? {
        if let violation = seccomp(pod) { return violation }
        if pod.securityContext?.has("seccompProfile") == true { return nil }
        let unset = pod.containerNames { $0["securityContext"]?.has("seccompProfile") != true }
        if unset.isEmpty { return nil }
        let text = #"must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost""#
        return PodSecurityViolation(
            reason: "seccompProfile", detail: "pod or \(Text.containers(unset)) \(text)")
    }
}
