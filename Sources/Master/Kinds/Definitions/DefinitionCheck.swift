// Validates the spec of a CustomResourceDefinition, with Kubernetes' messages and field paths. If a field such as the
// schema is equal in all versions, its errors are reported under `spec` instead of `spec.versions`, because Kubernetes
// moves such fields there internally.
import API
import Objects

struct DefinitionCheck {
    private(set) var issues = Issues()
    private let object: JSON
    private let given: JSON
    private let versions: [JSON]
    private let language: any SchemaLanguage
    private let allowsBadBundle: Bool

    /// `old` is the stored definition, if this is an update.
    init(_ object: JSON, old: JSON? = nil, _ language: any SchemaLanguage) {
        self.object = object
        self.language = language
        // An established CRD may keep an invalid `caBundle`, but may not replace a valid one with an invalid one.
        let isEstablished = old.map { Definition.holds("Established", $0) } ?? false
        let client = old?["spec", "conversion", "webhook", "clientConfig"]
        allowsBadBundle = !isEstablished || WebhookPlace(client).problem != nil
        given = object["spec"] ?? [:]
        versions = given["versions"]?.elements ?? []
    }

    /// Whether a member has the same value in all versions.
    private func isShared(_ member: String) -> Bool { versions.allSatisfy { $0[member] == versions[0][member] } }

    mutating func spec() {
        let path: FieldPath = "spec"
        group(path["group"])
        if (given["scope"]?.string ?? "").isEmpty { issues.required(path["scope"]) }
        issues.oneOf(path["scope"], given["scope"].flatMap { $0 == "" ? nil : $0 }, ["Cluster", "Namespaced"])
        for (index, version) in versions.enumerated() where (version["schema", "openAPIV3Schema"] ?? .null).isNull {
            issues.required(path["versions"][index]["schema"]["openAPIV3Schema"])
        }
        eachVersion(path["versions"])
        for name in ["plural", "singular", "kind", "listKind"] where (given["names", name]?.string ?? "").isEmpty {
            issues.required(path["names"][name])
        }
        CustomResourceDefinitionKind.names(given["names"], path["names"], &issues)
        shared(path)
        conversion(path["conversion"])
    }

    private mutating func group(_ path: FieldPath) {
        let group = given["group"]?.string ?? ""
        if group.isEmpty { return issues.required(path) }
        let problems = Names.dnsSubdomain(group)
        issues.invalid(path, .string(group), problems)
        if problems.isEmpty && !group.contains(".") {
            issues.invalid(path, .string(group), "should be a domain with at least one dot")
        }
    }

    private mutating func eachVersion(_ path: FieldPath) {
        var names: Set<String> = []
        var isUnique = true
        for (index, version) in versions.enumerated() {
            let name = version["name"]?.string ?? ""
            if !names.insert(name).inserted { isUnique = false }
            issues.invalid(path[index]["name"], .string(name), Names.dns1035Label(name))
            deprecation(version, path[index]["deprecationWarning"])
            if !isShared("schema") { schema(version, path[index]["schema"]) }
            if !isShared("subresources") { subresources(version, path[index]["subresources"]) }
            if !isShared("additionalPrinterColumns") { columns(version, path[index]["additionalPrinterColumns"]) }
            if !isShared("selectableFields") { selectable(version, path[index]["selectableFields"]) }
        }
        if !isUnique { issues.invalid(path, shownVersions, "must contain unique version names") }
        if versions.count(where: { $0["storage"] == true }) != 1 {
            issues.invalid(path, shownVersions, "must have exactly one version marked as storage version")
        }
        if let first = versions.first?["name"]?.string {
            issues.invalid("spec.version", .string(first), Names.dns1035Label(first))
        }
    }

    /// The versions as Kubernetes' messages print them.
    private var shownVersions: JSON {
        .array(
            versions.map { version in
                [
                    "Name": version["name"] ?? "", "Served": version["served"] ?? false,
                    "Storage": version["storage"] ?? false, "Deprecated": version["deprecated"] ?? false,
                    "DeprecationWarning": version["deprecationWarning"] ?? .null, "Schema": nil, "Subresources": nil,
                    "AdditionalPrinterColumns": nil, "SelectableFields": nil
                ]
            })
    }

    private mutating func deprecation(_ version: JSON, _ path: FieldPath) {
        guard let text = version["deprecationWarning"]?.string else { return }
        if version["deprecated"] != true {
            return issues.invalid(path, .string(text), "can only be set for deprecated versions")
        }
        if text.isEmpty { issues.invalid(path, .string(text), "must not be an empty string") }
        if text.utf8.count > 256 { issues.invalid(path, .string(text), "must be <= 256 characters long") }
        if let at = text.unicodeScalars.firstIndex(where: { $0.value < 0x20 || $0.value == 0x7f }) {
            let offset = text.utf8.distance(from: text.utf8.startIndex, to: at)
            issues.invalid(
                path, .string(text),
                "must only contain printable UTF-8 characters; non-printable character found at index \(offset)")
        }
    }

    /// Checks the members that are equal in all versions.
    private mutating func shared(_ path: FieldPath) {
        guard let first = versions.first else { return }
        if isShared("schema") { schema(first, path["validation"]) }
        if isShared("subresources") { subresources(first, path["subresources"]) }
        if isShared("additionalPrinterColumns") { columns(first, path["additionalPrinterColumns"]) }
        if isShared("selectableFields") { selectable(first, path["selectableFields"]) }
    }

    private mutating func schema(_ version: JSON, _ path: FieldPath) {
        guard let tree = version["schema", "openAPIV3Schema"], !tree.isNull else { return }
        let hasStatus = version["subresources", "status"] != nil
        issues.add(SchemaCheck.problems(tree, at: path["openAPIV3Schema"], hasStatus: hasStatus, language))
    }

    private mutating func conversion(_ path: FieldPath) {
        guard let conversion = given["conversion"] else { return }
        issues.oneOf(path["strategy"], conversion["strategy"], ["None", "Webhook"])
        let client = conversion["webhook", "clientConfig"]
        let reviews = conversion["webhook", "conversionReviewVersions"]?.elements ?? []
        guard conversion["strategy"] == "Webhook" else {
            let text = "should not be set when strategy is not set to Webhook"
            if client != nil { issues.forbidden(path["webhookClientConfig"], text) }
            if !reviews.isEmpty { issues.forbidden(path["conversionReviewVersions"], text) }
            return
        }
        if let client {
            if (client["url"] == nil) == (client["service"] == nil) {
                issues.required(path["webhookClientConfig"], "exactly one of url or service is required")
            } else if let url = client["url"]?.string {
                WebhookClientCheck.url(url, at: path["webhookClientConfig"]["url"], &issues)
            } else if let service = client["service"] {
                WebhookClientCheck.service(service, at: path["webhookClientConfig"]["service"], &issues)
            }
            if !allowsBadBundle, let problem = WebhookPlace(client).problem {
                issues.invalid(path["webhookClientConfig"]["caBundle"], client["caBundle"], problem)
            }
        } else {
            issues.required(path["webhookClientConfig"], "required when strategy is set to Webhook")
        }
        if reviews.isEmpty {
            issues.required(path["conversionReviewVersions"])
        } else if !reviews.contains("v1") && !reviews.contains("v1beta1") {
            issues.invalid(
                path["conversionReviewVersions"], .array(reviews), "must include at least one of v1, v1beta1")
        }
    }
}

// Subresources, columns, selectable fields.
extension DefinitionCheck {
    private mutating func subresources(_ version: JSON, _ path: FieldPath) {
        guard let scale = version["subresources", "scale"] else { return }
        func check(_ name: String, _ roots: [String], _ detail: String) {
            let text = scale[name]?.string ?? ""
            let place = FieldPath("\(path.text).scale.\(name)")
            if text.isEmpty {
                if name != "labelSelectorPath" { issues.required(place) }
            } else if !text.hasPrefix(".") {
                issues.invalid(place, .string(text), "must be a simple json path starting with .")
            } else if !roots.contains(where: { text.hasPrefix($0) }) {
                issues.invalid(place, .string(text), detail)
            }
        }
        check("specReplicasPath", [".spec."], "should be a json path under .spec")
        check("statusReplicasPath", [".status."], "should be a json path under .status")
        check("labelSelectorPath", [".spec.", ".status."], "should be a json path under either .spec or .status")
    }

    private static let columnTypes = ["boolean", "date", "integer", "number", "string"]
    private static let columnFormats = [
        "byte", "date", "date-time", "double", "float", "int32", "int64", "password"
    ]

    private mutating func columns(_ version: JSON, _ path: FieldPath) {
        for (index, column) in (version["additionalPrinterColumns"]?.elements ?? []).enumerated() {
            let path = path[index]
            if (column["name"]?.string ?? "").isEmpty { issues.required(path["name"]) }
            let type = column["type"]?.string ?? ""
            let types = "must be one of \(Self.columnTypes.joined(separator: ","))"
            if type.isEmpty {
                issues.required(path["type"], types)
            } else if !Self.columnTypes.contains(type) {
                issues.invalid(path["type"], .string(type), types)
            }
            if let format = column["format"]?.string, !format.isEmpty, !Self.columnFormats.contains(format) {
                let formats = Self.columnFormats.joined(separator: ",")
                issues.invalid(path["format"], .string(format), "must be one of \(formats)")
            }
            let source = column["jsonPath"]?.string ?? ""
            if source.isEmpty {
                issues.required(path["JSONPath"])
            } else if !source.hasPrefix(".") {
                issues.invalid(path["JSONPath"], .string(source), "must be a simple json path starting with .")
            }
        }
    }

    private static let selectableMax = 8

    private mutating func selectable(_ version: JSON, _ path: FieldPath) {
        let fields = version["selectableFields"]?.elements ?? []
        var seen: Set<String> = []
        for (index, field) in fields.enumerated() {
            let place = path[index]["jsonPath"]
            guard let source = field["jsonPath"]?.string, !source.isEmpty else {
                issues.required(place)
                continue
            }
            let steps = source.split(separator: ".").map(String.init)
            if source.contains("[") {
                issues.invalid(place, .string(source), "is an invalid path: array notation is not allowed")
                continue
            }
            var schema = version["schema", "openAPIV3Schema"]
            for step in steps { schema = schema?["properties"]?[step] }
            if steps.first == "metadata" {
                issues.invalid(place, .string(source), "must not point to fields in metadata")
            } else if schema == nil {
                issues.invalid(place, .string(source), "is an invalid path: does not refer to a valid field")
                continue
            }
            if !["string", "boolean", "integer"].contains(schema?["type"]?.string ?? "") {
                let types = "string, boolean or integer. Enum string fields and strings with formats are allowed."
                issues.invalid(place, .string(source), "must point to a field of type \(types)")
            }
            if !seen.insert(source).inserted { issues.duplicate(place, .string(source)) }
        }
        if seen.count > Self.selectableMax { issues.tooMany(path, count: seen.count, max: Self.selectableMax) }
    }
}
