// Limits the Secrets that a ServiceAccount's pods may use to those in its `secrets` and `imagePullSecrets`, if the
// account has the annotation `kubernetes.io/enforce-mountable-secrets`. The checked fields and the messages are those
// of Kubernetes, so projected volumes and CSI volumes are not restricted.
import API
import Kinds
import Objects

struct MountableSecrets {
    private static let trueTexts: Set<String> = ["1", "t", "T", "TRUE", "true", "True"]

    private let account: String
    private let secrets: Set<String>
    private let pullSecrets: Set<String>

    /// Reads the Secrets that a ServiceAccount allows; nil if it does not restrict them.
    init?(_ account: JSON) {
        guard let value = account.annotations[ServiceAccountKind.mountable], Self.trueTexts.contains(value) else {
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
            if let why = refusal("volume with secret.secretName", source[text: "secretName"]) { return why }
        }
        for (member, title) in [("initContainers", "init container"), ("containers", "container")] {
            if let why = refusal(spec[list: member], title) { return why }
        }
        for (place, reference) in spec[list: "imagePullSecrets"].enumerated() {
            let name = reference[text: "name"]
            if pullSecrets.contains(name) { continue }
            return "imagePullSecrets[\(place)].name=\"\(name)\" is not allowed because service account \(account) "
                + "does not reference that imagePullSecret"
        }
        return nil
    }

    /// The reason to reject the pod's ephemeral containers, if they use a Secret that is not allowed.
    func refusalOfEphemeral(_ pod: JSON) -> String? {
        refusal(pod["spec"]?[list: "ephemeralContainers"] ?? [], "ephemeral container")
    }

    private func refusal(_ containers: [JSON], _ title: String) -> String? {
        for container in containers {
            let name = "\(title) \(container[text: "name"])"
            for variable in container[list: "env"] {
                guard let source = variable["valueFrom", "secretKeyRef"], !source.isNull else { continue }
                let what = "\(name) with envVar \(variable[text: "name"]) referencing secret.secretName"
                if let why = refusal(what, source[text: "name"]) { return why }
            }
            for source in container[list: "envFrom"] {
                guard let source = source["secretRef"], !source.isNull else { continue }
                let what = "\(name) with envFrom referencing secret.secretName"
                if let why = refusal(what, source[text: "name"]) { return why }
            }
        }
        return nil
    }

    private func refusal(_ what: String, _ secret: String) -> String? {
        if secrets.contains(secret) { return nil }
        return "\(what)=\"\(secret)\" is not allowed because service account \(account) does not reference that secret"
    }
}
