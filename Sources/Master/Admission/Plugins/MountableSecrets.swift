// Limits the Secrets that a ServiceAccount's pods may use to those in its `secrets` and `imagePullSecrets`, if the
// account has the annotation `kubernetes.io/enforce-mountable-secrets`. The checked fields and the messages are those
// of Kubernetes, so projected volumes and CSI volumes are not restricted.
import API
import Kinds
import Objects

struct MountableSecrets {
    /// The texts that Go's `strconv.ParseBool` reads as true.
    private static let trueValues: Set<String> = ["1", "t", "T", "TRUE", "true", "True"]

    private let account: String
    private let secrets: Set<String>
    private let pullSecrets: Set<String>

    /// Reads the Secrets that a ServiceAccount allows; nil if it does not restrict them.
    init?(_ account: JSON) {
        guard let value = account.annotations[ServiceAccountKind.enforceMountableSecretsAnnotation],
            Self.trueValues.contains(value)
        else {
            return nil
        }
        self.account = account.name
        secrets = Set(account[list: "secrets"].map { $0[text: "name"] })
        pullSecrets = Set(account[list: "imagePullSecrets"].map { $0[text: "name"] })
    }

    /// The reason why the pod is refused; nil if it uses only Secrets that its account names.
    func refusal(_ pod: JSON) -> String? {
        let spec = pod["spec"] ?? [:]
        for volume in spec[list: "volumes"] {
            guard let source = volume["secret"], !source.isNull else { continue }
            if let reason = refusal("volume with secret.secretName", source[text: "secretName"]) { return reason }
        }
        for (member, containerKind) in [("initContainers", "init container"), ("containers", "container")] {
            if let reason = refusal(spec[list: member], containerKind) { return reason }
        }
        for (index, reference) in spec[list: "imagePullSecrets"].enumerated() {
            let name = reference[text: "name"]
            if pullSecrets.contains(name) { continue }
            return "imagePullSecrets[\(index)].name=\"\(name)\" is not allowed because service account \(account) "
                + "does not reference that imagePullSecret"
        }
        return nil
    }

    /// The reason to reject the pod's ephemeral containers, if they use a Secret that is not allowed.
    func refusalOfEphemeral(_ pod: JSON) -> String? {
        refusal(pod["spec"]?[list: "ephemeralContainers"] ?? [], "ephemeral container")
    }

    private func refusal(_ containers: [JSON], _ containerKind: String) -> String? {
        for container in containers {
            let name = "\(containerKind) \(container[text: "name"])"
            for variable in container[list: "env"] {
                guard let source = variable["valueFrom", "secretKeyRef"], !source.isNull else { continue }
                let usage = "\(name) with envVar \(variable[text: "name"]) referencing secret.secretName"
                if let reason = refusal(usage, source[text: "name"]) { return reason }
            }
            for source in container[list: "envFrom"] {
                guard let source = source["secretRef"], !source.isNull else { continue }
                let usage = "\(name) with envFrom referencing secret.secretName"
                if let reason = refusal(usage, source[text: "name"]) { return reason }
            }
        }
        return nil
    }

    private func refusal(_ usage: String, _ secret: String) -> String? {
        if secrets.contains(secret) { return nil }
        return "\(usage)=\"\(secret)\" is not allowed because service account \(account) does not reference that secret"
    }
}
