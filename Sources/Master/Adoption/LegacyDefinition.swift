// kube-apiserver stores CustomResourceDefinitions as `v1beta1`, which it no longer serves. That version has once, at the
// top, what all versions of the custom resource share. No I/O.
import API

enum LegacyDefinition {
    static let apiVersion: String = "apiextensions.k8s.io/v1beta1"
    private static let shared: [(top: String, inVersion: String)] = [
        ("validation", "schema"), ("subresources", "subresources"),
        ("additionalPrinterColumns", "additionalPrinterColumns"), ("selectableFields", "selectableFields")
    ]

    /// The definition as `v1`.
    static func converted(_ legacy: JSON) -> JSON {
        var spec: JSON = legacy["spec"] ?? [:]
        spec["versions"] = .array((spec["versions"]?.elements ?? []).map { version($0, of: spec) })
        for name in shared.map(\.top) + ["version"] { spec[name] = nil }
        if spec["preserveUnknownFields"] == false { spec["preserveUnknownFields"] = nil }
        for (old, new) in [
            ("webhookClientConfig", "clientConfig"), ("conversionReviewVersions", "conversionReviewVersions")
        ] {
            guard let value = spec["conversion", old] else { continue }
            spec["conversion", old] = nil
            spec["conversion", "webhook", new] = value
        }
        var result: JSON = legacy
        result["apiVersion"] = "apiextensions.k8s.io/v1"
        result["spec"] = spec
        return result
    }

    private static func version(_ legacy: JSON, of spec: JSON) -> JSON {
        var result: JSON = legacy
        for (top, name) in shared { if let value = spec[top] { result[name] = value } }
        guard let columns = result["additionalPrinterColumns"]?.array else { return result }
        result["additionalPrinterColumns"] = .array(
            columns.map { legacyColumn in
                var column: JSON = legacyColumn
                column["jsonPath"] = legacyColumn["JSONPath"]
                column["JSONPath"] = nil
                return column
            })
        return result
    }
}
