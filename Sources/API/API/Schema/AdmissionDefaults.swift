// Defaults of webhook configurations, admission policies and their bindings. Never changes a value that is set.
// `Defaults.apply` calls this; the helpers on `JSON` (`setDefault`, `ifPresent`, ...) are in Defaults.swift.

enum AdmissionDefaults {
    static func apply(to object: inout JSON, _ kind: String) {
        switch kind {
        case "MutatingWebhookConfiguration": object.forEachElement("webhooks") { defaultWebhook(&$0, isMutating: true) }
        case "ValidatingWebhookConfiguration":
            object.forEachElement("webhooks") { defaultWebhook(&$0, isMutating: false) }
        case "MutatingAdmissionPolicy", "ValidatingAdmissionPolicy":
            object.ifPresent("spec") { spec in
                // With `keepEmpty`, an empty string counts as set and is left for validation to reject.
                spec.setDefault("failurePolicy", "Fail", keepEmpty: true)
                spec.ifPresent("matchConstraints") { defaultMatchResources(&$0) }
            }
        case "MutatingAdmissionPolicyBinding", "ValidatingAdmissionPolicyBinding":
            object.ifPresent("spec") { $0.ifPresent("matchResources") { defaultMatchResources(&$0) } }
        default: break
        }
    }

    private static func defaultWebhook(_ webhook: inout JSON, isMutating: Bool) {
        webhook.withObject("clientConfig") { $0.ifPresent("service") { $0.setDefault("port", 443) } }
        webhook.forEachElement("rules") { $0.setDefault("scope", "*", keepEmpty: true) }
        webhook.setDefault("failurePolicy", "Fail", keepEmpty: true)
        defaultMatchPolicyAndSelectors(&webhook)
        webhook.setDefault("timeoutSeconds", 10)
        if isMutating { webhook.setDefault("reinvocationPolicy", "Never", keepEmpty: true) }
    }

    private static func defaultMatchResources(_ match: inout JSON) {
        defaultMatchPolicyAndSelectors(&match)
        for list in ["resourceRules", "excludeResourceRules"] {
            match.forEachElement(list) { $0.setDefault("scope", "*", keepEmpty: true) }
        }
    }

    private static func defaultMatchPolicyAndSelectors(_ match: inout JSON) {
        match.setDefault("matchPolicy", "Equivalent", keepEmpty: true)
        for selector in ["namespaceSelector", "objectSelector"] { match.setDefault(selector, [:]) }
    }
}
