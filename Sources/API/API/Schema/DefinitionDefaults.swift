// Defaults of CustomResourceDefinitions: the names derived from the kind, and the conversion strategy `None`.
// `Defaults.apply` calls this; the helpers on `JSON` (`setDefault`, `ifPresent`, ...) are in Defaults.swift.

extension Defaults {
    static func defaultCRD(_ object: inout JSON) {
        object.ifPresent("spec") { spec in
            spec.ifPresent("names") { names in
                let kind = names["kind"]?.string ?? ""
                if kind.isEmpty { return }
                names.setDefault("singular", .string(kind.lowercased()))
                names.setDefault("listKind", .string(kind + "List"))
            }
            spec.setDefault("conversion", ["strategy": "None"])
            spec.ifPresent("conversion") { conversion in
                conversion.ifPresent("webhook") { webhook in
                    webhook.ifPresent("clientConfig") { $0.ifPresent("service") { $0.setDefault("port", 443) } }
                }
            }
        }
        // Kubernetes' decoder loses a `webhook` without members, so that no manager owns it.
        let path: [String] = ["spec", "conversion", "webhook"]
        if object.value(at: path)?.object?.isEmpty == true { object.setValue(nil, at: path) }
    }
}
