// Validates the spec of a CustomResourceDefinition, with Kubernetes' messages and field paths. If a field such as the
// schema is equal in all versions, its errors are reported under `spec` instead of `spec.versions`, because Kubernetes
// moves such fields there internally.
import API
import Objects

struct DefinitionCheck {
    private(set) var issues = Issues()
    private let object: JSON
    private let specJSON: JSON
    private let versions: [JSON]
    /// Compiles the regular expressions and CEL rules of schemas.
    private let language: any SchemaLanguage
    private let allowsInvalidCABundle: Bool
    /// The fields that have the same value in all versions.
    private let sharedFields: [String]

    /// `old` is the stored definition, if this is an update.
    init(_ object: JSON, old: JSON? = nil, _ language: any SchemaLanguage) {
        self.object = object
        self.language = language
        // An established CRD may keep an invalid `caBundle`, but may not replace a valid one with an invalid one.
        let isEstablished = old.map { Definition.hasCondition("Established", $0) } ?? false
        let client = old?["spec", "conversion", "webhook", "clientConfig"]
        allowsInvalidCABundle = !isEstablished || WebhookClientConfig(client).problem != nil
        specJSON = object["spec"] ?? [:]
        versions = specJSON["versions"]?.elements ?? []
        sharedFields = ["schema", "subresources", "additionalPrinterColumns", "selectableFields"].filter {
            [versions] field in
            versions.allSatisfy { $0[field] == versions[0][field] }
        }
    }

    /// Whether a field has the same value in all versions.
    private func isSameInAllVersions(_ field: String) -> Bool { sharedFields.contains(field) }

    mutating func validateSpec() {
        let path: FieldPath = "spec"
        validateGroup(path["group"])
        if (specJSON["scope"]?.string ?? "").isEmpty { issues.required(path["scope"]) }
        issues.oneOf(path["scope"], specJSON["scope"].flatMap { $0 == "" ? nil : $0 }, ["Cluster", "Namespaced"])
        for (index, version) in versions.enumerated() where (version["schema", "openAPIV3Schema"] ?? .null).isNull {
            issues.required(path["versions"][index]["schema"]["openAPIV3Schema"])
        }
        validateVersions(path["versions"])
        for name in ["plural", "singular", "kind", "listKind"] where (specJSON["names", name]?.string ?? "").isEmpty {
            issues.required(path["names"][name])
        }
        CustomResourceDefinitionKind.validateNames(specJSON["names"], path["names"], &issues)
        validateSharedFields(path)
        validateConversion(path["conversion"])
    }

    private mutating func validateGroup(_ path: FieldPath) {
        let group = specJSON["group"]?.string ?? ""
        if group.isEmpty { return issues.required(path) }
        let problems = Names.dnsSubdomain(group)
        // `invalid` adds one error per problem in the list, so none for a valid value.
        issues.invalid(path, .string(group), problems)
        if problems.isEmpty && !group.contains(".") {
            issues.invalid(path, .string(group), "should be a domain with at least one dot")
        }
    }

    private mutating func validateVersions(_ path: FieldPath) {
        var names: Set<String> = []
        var isUnique = true
        for (index, version) in versions.enumerated() {
            let name = version["name"]?.string ?? ""
            if !names.insert(name).inserted { isUnique = false }
            issues.invalid(path[index]["name"], .string(name), Names.dns1035Label(name))
            validateDeprecationWarning(version, path[index]["deprecationWarning"])
            if !isSameInAllVersions("schema") { validateSchema(version, path[index]["schema"]) }
            if !isSameInAllVersions("subresources") { validateSubresources(version, path[index]["subresources"]) }
            if !isSameInAllVersions("additionalPrinterColumns") {
                validatePrinterColumns(version, path[index]["additionalPrinterColumns"])
            }
            if !isSameInAllVersions("selectableFields") {
                validateSelectableFields(version, path[index]["selectableFields"])
            }
        }
        if !isUnique { issues.invalid(path, printedVersions, "must contain unique version names") }
        if versions.count(where: { $0["storage"] == true }) != 1 {
            issues.invalid(path, printedVersions, "must have exactly one version marked as storage version")
        }
        // Kubernetes copies the first version's name to the internal field `spec.version`, and checks it again.
        if let first = versions.first?["name"]?.string {
            issues.invalid("spec.version", .string(first), Names.dns1035Label(first))
        }
    }

    /// The versions as Kubernetes' messages print them.
    private var printedVersions: JSON {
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

    private mutating func validateDeprecationWarning(_ version: JSON, _ path: FieldPath) {
        guard let text = version["deprecationWarning"]?.string else { return }
        if version["deprecated"] != true {
            return issues.invalid(path, .string(text), "can only be set for deprecated versions")
        }
        if text.isEmpty { issues.invalid(path, .string(text), "must not be an empty string") }
        if text.utf8.count > 256 { issues.invalid(path, .string(text), "must be <= 256 characters long") }
        if let index = text.unicodeScalars.firstIndex(where: { !$0.isPrintable }) {
            let offset = text.utf8.distance(from: text.utf8.startIndex, to: index)
            issues.invalid(
                path, .string(text),
                "must only contain printable UTF-8 characters; non-printable character found at index \(offset)")
        }
    }

    /// Checks the fields that are equal in all versions.
    private mutating func validateSharedFields(_ path: FieldPath) {
        guard let first = versions.first else { return }
        if isSameInAllVersions("schema") { validateSchema(first, path["validation"]) }
        if isSameInAllVersions("subresources") { validateSubresources(first, path["subresources"]) }
        if isSameInAllVersions("additionalPrinterColumns") {
            validatePrinterColumns(first, path["additionalPrinterColumns"])
        }
        if isSameInAllVersions("selectableFields") { validateSelectableFields(first, path["selectableFields"]) }
    }

    /// Here and in the other checks of a version's field, `version` is the whole element of `spec.versions`.
    private mutating func validateSchema(_ version: JSON, _ path: FieldPath) {
        guard let openAPISchema = version["schema", "openAPIV3Schema"], !openAPISchema.isNull else { return }
        // A schema that all versions share must suit each of them.
        let users: [JSON] = isSameInAllVersions("schema") ? versions : [version]
        let hasStatus: Bool = users.contains { $0["subresources"]?.has("status") == true }
        issues.add(SchemaCheck.problems(openAPISchema, at: path["openAPIV3Schema"], hasStatus: hasStatus, language))
    }

    private mutating func validateConversion(_ path: FieldPath) {
        guard let conversion = specJSON["conversion"] else { return }
        issues.requireOneOf(conversion, "strategy", ["None", "Webhook"], at: path)
        let client = conversion["webhook", "clientConfig"]
        let reviewVersions = conversion["webhook", "conversionReviewVersions"]?.elements ?? []
        guard conversion["strategy"] == "Webhook" else {
            let detail = "should not be set when strategy is not set to Webhook"
            if client != nil { issues.forbidden(path["webhookClientConfig"], detail) }
            if !reviewVersions.isEmpty { issues.forbidden(path["conversionReviewVersions"], detail) }
            return
        }
        if let client {
            if (client["url"] == nil) == (client["service"] == nil) {
                issues.required(path["webhookClientConfig"], "exactly one of url or service is required")
            } else if let url = client["url"]?.string {
                WebhookClientCheck.validateURL(url, at: path["webhookClientConfig"]["url"], &issues)
            } else if let service = client["service"] {
                WebhookClientCheck.validateService(service, at: path["webhookClientConfig"]["service"], &issues)
            }
            if !allowsInvalidCABundle, let problem = WebhookClientConfig(client).problem {
                issues.invalid(path["webhookClientConfig"]["caBundle"], client["caBundle"], problem)
            }
        } else {
            issues.required(path["webhookClientConfig"], "required when strategy is set to Webhook")
        }
        var seen: Set<JSON> = []
        for (index, version) in reviewVersions.enumerated() {
            let isFirst: Bool = seen.insert(version).inserted
            let problems: [String] = isFirst ? Names.dns1035Label(version.string ?? "") : ["duplicate version"]
            issues.invalid(path["conversionReviewVersions"][index], version, problems)
        }
        if reviewVersions.isEmpty {
            issues.required(path["conversionReviewVersions"])
        } else if !reviewVersions.contains("v1") && !reviewVersions.contains("v1beta1") {
            issues.invalid(
                path["conversionReviewVersions"], .array(reviewVersions), "must include at least one of v1, v1beta1")
        }
    }
}

// Subresources, columns, selectable fields.
extension DefinitionCheck {
    private mutating func validateSubresources(_ version: JSON, _ path: FieldPath) {
        guard let scale = version["subresources", "scale"] else { return }
        func check(_ name: String, _ allowedPrefixes: [String], _ detail: String) {
            let text = scale[name]?.string ?? ""
            let scalePath = FieldPath("\(path.text).scale.\(name)")
            if text.isEmpty {
                if name != "labelSelectorPath" { issues.required(scalePath) }
            } else if !text.hasPrefix(".") {
                issues.invalid(scalePath, .string(text), "must be a simple json path starting with .")
            } else if !allowedPrefixes.contains(where: { text.hasPrefix($0) }) {
                issues.invalid(scalePath, .string(text), detail)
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

    private mutating func validatePrinterColumns(_ version: JSON, _ path: FieldPath) {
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
            let jsonPath = column["jsonPath"]?.string ?? ""
            if jsonPath.isEmpty {
                issues.required(path["JSONPath"])
            } else if !jsonPath.hasPrefix(".") {
                issues.invalid(path["JSONPath"], .string(jsonPath), "must be a simple json path starting with .")
            }
        }
    }

    private static let selectableFieldsMax = 8

    private mutating func validateSelectableFields(_ version: JSON, _ path: FieldPath) {
        let fields = version["selectableFields"]?.elements ?? []
        var seen: Set<String> = []
        for (index, field) in fields.enumerated() {
            let fieldPath = path[index]["jsonPath"]
            guard let jsonPath = field["jsonPath"]?.string, !jsonPath.isEmpty else {
                issues.required(fieldPath)
                continue
            }
            if jsonPath.contains("[") {
                issues.invalid(fieldPath, .string(jsonPath), "is an invalid path: array notation is not allowed")
                continue
            }
            let schema: JSON? = SchemaField(jsonPath, in: version["schema", "openAPIV3Schema"] ?? [:])?.schema
            if jsonPath.split(separator: ".").first == "metadata" {
                issues.invalid(fieldPath, .string(jsonPath), "must not point to fields in metadata")
            } else if schema == nil {
                issues.invalid(fieldPath, .string(jsonPath), "is an invalid path: does not refer to a valid field")
                continue
            }
            if !["string", "boolean", "integer"].contains(schema?["type"]?.string ?? "") {
                let types = "string, boolean or integer. Enum string fields and strings with formats are allowed."
                issues.invalid(fieldPath, .string(jsonPath), "must point to a field of type \(types)")
            }
            if !seen.insert(jsonPath).inserted { issues.duplicate(fieldPath, .string(jsonPath)) }
        }
        if seen.count > Self.selectableFieldsMax {
            issues.tooMany(path, count: seen.count, max: Self.selectableFieldsMax)
        }
    }
}
