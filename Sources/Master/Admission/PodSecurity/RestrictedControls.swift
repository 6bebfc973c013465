// The checks that the Pod Security level `restricted` adds to `baseline`. They are listed in the order of Kubernetes'
// messages.
import API
import Objects

extension PodSecurityStandards {
    private typealias Text = PodSecurityText

    static let restricted: [PodSecurityControl] = [
        .init(
            name: "allowPrivilegeEscalation",
            versions: [.init(minor: 8, check: escalation), .init(minor: 25) { $0.isWindows ? nil : escalation($0) }]),
        .init(
            name: "capabilities_restricted", replaces: "capabilities",
            versions: [
                .init(minor: 22, check: dropsAll), .init(minor: 25) { $0.isWindows ? nil : dropsAll($0) }
            ]),
        .init(name: "procMount_restricted", replaces: "procMount", versions: [.init(minor: 35, check: procMount)]),
        .init(name: "restrictedVolumes", replaces: "hostPathVolumes", versions: [.init(minor: 0, check: volumes)]),
        .init(
            name: "runAsNonRoot",
            versions: [.init(minor: 0, check: nonRoot), .init(minor: 35) { $0.hasOwnUsers ? nil : nonRoot($0) }]),
        .init(
            name: "runAsUser",
            versions: [.init(minor: 23, check: user), .init(minor: 35) { $0.hasOwnUsers ? nil : user($0) }]),
        .init(
            name: "seccompProfile_restricted", replaces: "seccompProfile",
            versions: [
                .init(minor: 19, check: needsSeccomp), .init(minor: 25) { $0.isWindows ? nil : needsSeccomp($0) }
            ])
    ]

    private static func escalation(_ pod: SecuredPod) -> PodSecurityViolation? {
        let bad = pod.names { $0["securityContext", "allowPrivilegeEscalation"] != false }
        if bad.isEmpty { return nil }
        return PodSecurityViolation(
            reason: "allowPrivilegeEscalation != false",
            detail: "\(Text.containers(bad)) must set securityContext.allowPrivilegeEscalation=false")
    }

    private static func dropsAll(_ pod: SecuredPod) -> PodSecurityViolation? {
        let keeping = pod.names { container in
            !(container["securityContext", "capabilities", "drop"]?.elements ?? []).contains("ALL")
        }
        func others(_ container: JSON) -> Set<String> { added(container).subtracting(["NET_BIND_SERVICE"]) }
        let adding = pod.names { !others($0).isEmpty }
        var details: [String] = []
        if !keeping.isEmpty {
            details.append(#"\#(Text.containers(keeping)) must set securityContext.capabilities.drop=["ALL"]"#)
        }
        if !adding.isEmpty {
            let names = Text.quoted(Set(pod.containers.flatMap(others)).sorted())
            details.append(
                "\(Text.containers(adding)) must not include \(names) in securityContext.capabilities.add")
        }
        if details.isEmpty { return nil }
        return PodSecurityViolation(
            reason: "unrestricted capabilities", detail: details.joined(separator: "; "))
    }

    private static let goodVolumes = [
        "configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "image", "persistentVolumeClaim", "projected",
        "secret"
    ]

    private static func volumes(_ pod: SecuredPod) -> PodSecurityViolation? {
        let bad = pod.spec[list: "volumes"].filter { volume in !goodVolumes.contains(where: volume.has) }
        if bad.isEmpty { return nil }
        let names = bad.map { $0[text: "name"] }
        let types = Set(bad.map { $0.object?.keys.first { $0 != "name" } ?? "unknown" }).sorted()
        let subject = "\(names.count == 1 ? "volume" : "volumes") \(Text.quoted(names))"
        let what = types.count == 1 ? "restricted volume type" : "restricted volume types"
        return PodSecurityViolation(
            reason: "restricted volume types",
            detail: "\(subject) \(names.count == 1 ? "uses" : "use") \(what) \(Text.quoted(types))")
    }

    private static func nonRoot(_ pod: SecuredPod) -> PodSecurityViolation? {
        func setting(_ context: JSON?) -> Bool? { context?["runAsNonRoot"]?.bool }
        let reason = "runAsNonRoot != true"
        let explicit = pod.names { setting($0["securityContext"]) == false }
        if let setters = Text.setters(pod: setting(pod.context) == false, explicit) {
            return PodSecurityViolation(
                reason: reason, detail: "\(setters) must not set securityContext.runAsNonRoot=false")
        }
        let silent = setting(pod.context) == true ? [] : pod.names { setting($0["securityContext"]) == nil }
        if silent.isEmpty { return nil }
        return PodSecurityViolation(
            reason: reason, detail: "pod or \(Text.containers(silent)) must set securityContext.runAsNonRoot=true")
    }

    private static func user(_ pod: SecuredPod) -> PodSecurityViolation? {
        let containers = pod.names { $0["securityContext", "runAsUser"] == 0 }
        guard let setters = Text.setters(pod: pod.context?["runAsUser"] == 0, containers) else { return nil }
        return PodSecurityViolation(reason: "runAsUser=0", detail: "\(setters) must not set runAsUser=0")
    }

    private static func needsSeccomp(_ pod: SecuredPod) -> PodSecurityViolation? {
        if let violation = seccomp(pod) { return violation }
        if pod.context?.has("seccompProfile") == true { return nil }
        let silent = pod.names { $0["securityContext"]?.has("seccompProfile") != true }
        if silent.isEmpty { return nil }
        let text = #"must set securityContext.seccompProfile.type to "RuntimeDefault" or "Localhost""#
        return PodSecurityViolation(
            reason: "seccompProfile", detail: "pod or \(Text.containers(silent)) \(text)")
    }
}
