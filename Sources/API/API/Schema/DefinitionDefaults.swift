// Defaults of CustomResourceDefinitions: the names derived from the kind, and the conversion strategy `None`.

extension Defaults {
    static func definition(_ object: inout JSON) {
        object.inside("spec") { spec in
            spec.inside("names") { names in
                let kind = names["kind"]?.string ?? ""
                if kind.isEmpty { return }
                names.fill("singular", .string(kind.lowercased()))
                names.fill("listKind", .string(kind + "List"))
            }
            spec.with("conversion") { conversion in
                conversion.fill("strategy", "None")
                conversion.inside("webhook") { webhook in
                    webhook.inside("clientConfig") { $0.inside("service") { $0.fill("port", 443) } }
                }
            }
        }
    }
}
