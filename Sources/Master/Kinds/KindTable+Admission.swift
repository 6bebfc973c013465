// Registers the admission kinds (webhook configurations, policies and their bindings) in the `KindTable`.
import API

extension KindTable {
    package static let admissionGroup = "admissionregistration.k8s.io"

    static let admission: [(resource: String, kind: any KindBehavior)] = [
        ("mutatingwebhookconfigurations", WebhookConfigurationKind(isMutating: true)),
        ("validatingwebhookconfigurations", WebhookConfigurationKind(isMutating: false)),
        ("mutatingadmissionpolicies", AdmissionPolicyKind(isMutating: true)),
        ("validatingadmissionpolicies", AdmissionPolicyKind(isMutating: false)),
        ("mutatingadmissionpolicybindings", PolicyBindingKind(isMutating: true)),
        ("validatingadmissionpolicybindings", PolicyBindingKind(isMutating: false))
    ]
}
