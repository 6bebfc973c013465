// Defaults of webhook configurations, admission policies and their bindings. Never changes a value that is set.

enum AdmissionDefaults {
    static func apply(to object: inout JSON, _ kind: String) {
        switch kind {
        case "MutatingWebhookConfiguration": object.each("webhooks") { webhook(&$0, isMutating: true) }
        case "ValidatingWebhookConfiguration": object.each("webhooks") { webhook(&$0, isMutating: false) }
        case "MutatingAdmissionPolicy", "ValidatingAdmissionPolicy":
            object.inside("spec") { spec in
                spec.fill("failurePolicy", "Fail", evenEmpty: true)
                spec.inside("matchConstraints") { resources(&$0) }
            }
        case "MutatingAdmissionPolicyBinding", "ValidatingAdmissionPolicyBinding":
            object.inside("spec") { $0.inside("matchResources") { resources(&$0) } }
        default: break
        }
    }

    private static func webhook(_ webhook: inout JSON, isMutating: Bool) {
        webhook.with("clientConfig") { $0.inside("service") { $0.fill("port", 443) } }
        webhook.each("rules") { $0.fill("scope", "*", evenEmpty: true) }
        webhook.fill("failurePolicy", "Fail", evenEmpty: true)
        selection(&webhook)
        webhook.fill("timeoutSeconds", 10)
        if isMutating { webhook.fill("reinvocationPolicy", "Never", evenEmpty: true) }
    }

    private static func resources(_ match: inout JSON) {
        selection(&match)
        for list in ["resourceRules", "excludeResourceRules"] {
            match.each(list) { $0.fill("scope", "*", evenEmpty: true) }
        }
    }

    private static func selection(_ match: inout JSON) {
        match.fill("matchPolicy", "Equivalent", evenEmpty: true)
        for selector in ["namespaceSelector", "objectSelector"] { match.fill(selector, [:]) }
    }

    /// Adds the empty fields that upstream serializes even when they are unset.
    static func fillZeros(_ object: inout JSON, _ kind: String) {
        guard !kind.hasSuffix("WebhookConfiguration") else { return }
        object.zero("spec", [:])
        if kind == "ValidatingAdmissionPolicy" { object.zero("status", [:]) }
    }
}
