// Validation of a container's environment variables and their sources. The checks of downward API fields also serve
// volumes.
import API
import Objects

enum EnvironmentValidation {
    static func check(_ container: JSON, at path: FieldPath, _ issues: inout Issues) {
        for (i, variable) in container[list: "env"].enumerated() {
            let variablePath = path["env"][i]
            issues.requireName(variablePath["name"], variable[text: "name"], Names.environmentVariable)
            guard let source = variable["valueFrom"], !source.isNull else { continue }
            validateValueFrom(
                source, hasValue: !variable[text: "value"].isEmpty, at: variablePath["valueFrom"], &issues)
        }
        for (i, source) in container[list: "envFrom"].enumerated() {
            validateEnvFrom(source, at: path["envFrom"], index: i, &issues)
        }
    }

    /// `hasValue` says whether the variable also has a non-empty `value`.
    private static func validateValueFrom(_ source: JSON, hasValue: Bool, at path: FieldPath, _ issues: inout Issues) {
        let setFields = ["fieldRef", "resourceFieldRef", "configMapKeyRef", "secretKeyRef", "fileKeyRef"].filter(
            source.has)
        for field in setFields {
            let reference = source[field] ?? [:]
            switch field {
            case "fieldRef":
                DownwardAPIValidation.validateFieldRef(reference, isVolume: false, at: path[field], &issues)
            case "resourceFieldRef":
                DownwardAPIValidation.validateResourceFieldRef(reference, isVolume: false, at: path[field], &issues)
            case "fileKeyRef": validateFileKeyRef(reference, at: path[field], &issues)
            default: validateKeyRef(reference, at: path[field], &issues)
            }
        }
        if setFields.isEmpty {
            let detail =
                "must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef`, `secretKeyRef` or `fileKeyRef`"
            issues.invalid(path, "", detail)
        } else if hasValue {
            issues.invalid(path, "", "may not be specified when `value` is not empty")
        } else if setFields.count > 1 {
            issues.invalid(path, "", "may not have more than one field specified at a time")
        }
    }

    /// Checks a `configMapKeyRef` or `secretKeyRef`.
    private static func validateKeyRef(_ reference: JSON, at path: FieldPath, _ issues: inout Issues) {
        let name = reference[text: "name"]
        issues.invalid(path["name"], .string(name), Names.dnsSubdomain(name))
        issues.requireName(path["key"], reference[text: "key"], Names.configMapKey)
    }

    /// Checks a `fileKeyRef`, which reads a variable from a file in a volume.
    private static func validateFileKeyRef(_ reference: JSON, at path: FieldPath, _ issues: inout Issues) {
        for (field, rule) in [("key", Names.environmentVariable), ("volumeName", Names.label)] {
            issues.requireName(path[field], reference[text: field], rule)
        }
        let file = reference[text: "path"]
        if file.isEmpty { issues.required(path["path"]) } else { issues.validateNoBacksteps(path["path"], file) }
    }

    /// Checks an entry of `envFrom`. As in Kubernetes, some error paths omit the entry's index.
    private static func validateEnvFrom(_ source: JSON, at path: FieldPath, index: Int, _ issues: inout Issues) {
        let prefix = source[text: "prefix"]
        if !prefix.isEmpty {
            issues.invalid(path[index]["prefix"], .string(prefix), Names.environmentVariable(prefix))
        }
        let setFields = ["configMapRef", "secretRef"].filter(source.has)
        for field in setFields {
            let name = source[field]?[text: "name"] ?? ""
            if name.isEmpty {
                issues.required(path[index][field]["name"])
            } else {
                // As in Kubernetes, the name is checked like a `generateName`, so it may end with a dash.
                let problems = NameRule.subdomain.problems(name, isPrefix: true)
                issues.invalid(path[index][field]["name"], .string(name), problems)
            }
        }
        if setFields.isEmpty {
            issues.invalid(path, "", "must specify one of: `configMapRef` or `secretRef`")
        } else if setFields.count > 1 {
            issues.invalid(path, "", "may not have more than one field specified at a time")
        }
    }

    /// Checks that environment files are in `emptyDir` volumes of the pod.
    static func validateFileKeyRefVolumes(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        for container in ContainerValidation.all(of: spec, at: path) {
            for (i, variable) in container.value[list: "env"].enumerated() {
                guard let reference = variable["valueFrom", "fileKeyRef"], !reference.isNull else { continue }
                let name = reference[text: "volumeName"]
                let volumeNamePath = container.path["env"][i]["valueFrom"]["fileKeyRef"]["volumeName"]
                let volume = spec[list: "volumes"].last { $0[text: "name"] == name }
                if volume == nil {
                    issues.notFound(volumeNamePath, .string(name))
                } else if volume?.has("emptyDir") != true {
                    issues.invalid(volumeNamePath, .string(name), "referenced volume must be of type emptyDir")
                }
            }
        }
    }
}

/// Validation of downward API references (`fieldRef` and `resourceFieldRef`) in environment variables and volumes.
enum DownwardAPIValidation {
    private static let environmentFieldPaths = [
        "metadata.name", "metadata.namespace", "metadata.uid", "spec.nodeName", "spec.serviceAccountName",
        "status.hostIP", "status.hostIPs", "status.podIP", "status.podIPs"
    ]
    private static let volumeFieldPaths = [
        "metadata.annotations", "metadata.labels", "metadata.name", "metadata.namespace", "metadata.uid"
    ]
    /// Field paths that upstream knows but offers neither to variables nor to volumes.
    private static let unsupportedFieldPaths = ["spec.restartPolicy", "spec.schedulerName", "status.phase"]

    static func validateFieldRef(_ field: JSON, isVolume: Bool, at path: FieldPath, _ issues: inout Issues) {
        if field[text: "apiVersion"].isEmpty { return issues.required(path["apiVersion"]) }
        let text = field[text: "fieldPath"]
        if text.isEmpty { return issues.required(path["fieldPath"]) }
        func reportInvalid(_ detail: String) {
            issues.invalid(path["fieldPath"], .string(text), "error converting fieldPath: \(detail)")
        }
        if field[text: "apiVersion"] != "v1" {
            return reportInvalid("unsupported pod version: \(field[text: "apiVersion"])")
        }
        if let (map, key) = splitSubscript(text) {
            guard ["metadata.annotations", "metadata.labels"].contains(map) else {
                return reportInvalid("field label does not support subscript: \(text)")
            }
            let normalizedKey = map == "metadata.labels" ? key : key.lowercased()
            return issues.invalid(path, .string(normalizedKey), Names.qualifiedName(normalizedKey))
        }
        // `spec.host` is an old name of `spec.nodeName`.
        let canonicalPath = text == "spec.host" ? "spec.nodeName" : text
        guard (environmentFieldPaths + volumeFieldPaths + unsupportedFieldPaths).contains(canonicalPath) else {
            return reportInvalid("field label not supported: \(text)")
        }
        issues.oneOf(path["fieldPath"], .string(canonicalPath), isVolume ? volumeFieldPaths : environmentFieldPaths)
    }

    /// Splits a path such as `metadata.labels['app']` into its map and key.
    private static func splitSubscript(_ text: String) -> (map: String, key: String)? {
        guard text.hasSuffix("']"), let open = text.firstRange(of: "['"), open.lowerBound != text.startIndex,
            open.upperBound <= text.index(text.endIndex, offsetBy: -2)
        else { return nil }
        return (String(text[..<open.lowerBound]), String(text[open.upperBound...].dropLast(2)))
    }

    private static let supportedResources = [
        "limits.cpu", "limits.ephemeral-storage", "limits.memory", "requests.cpu", "requests.ephemeral-storage",
        "requests.memory"
    ]
    private static let byteDivisors = [
        "1", "1k", "1M", "1G", "1T", "1P", "1E", "1Ki", "1Mi", "1Gi", "1Ti", "1Pi", "1Ei"
    ]

    static func validateResourceFieldRef(_ field: JSON, isVolume: Bool, at path: FieldPath, _ issues: inout Issues) {
        let name = field[text: "resource"]
        let isHugePages = ["limits.hugepages-", "requests.hugepages-"].contains(where: name.hasPrefix)
        if isVolume && field[text: "containerName"].isEmpty {
            issues.required(path["containerName"])
        } else if name.isEmpty {
            issues.required(path["resource"])
        } else if !isHugePages {
            issues.oneOf(path["resource"], .string(name), supportedResources)
        }
        guard let divisor = Quantity(field["divisor"]), !divisor.isZero else { return }
        let displayNames = ["memory": "memory", "ephemeral-storage": "local ephemeral storage"]
        // The resource without its `limits.` or `requests.` prefix.
        let baseName = String(name.drop { $0 != "." }.dropFirst())
        let displayName = isHugePages ? "hugepages" : displayNames[baseName]
        if name.hasSuffix(".cpu") && supportedResources.contains(name) {
            if ["1m", "1"].contains(divisor.text) { return }
            issues.invalid(
                path["divisor"], .string(name), "only divisor's values 1m and 1 are supported with the cpu resource")
        } else if let displayName, isHugePages || supportedResources.contains(name),
            !byteDivisors.contains(divisor.text)
        {
            let detail =
                "only divisor's values \(byteDivisors.joined(separator: ", ")) "
                + "are supported with the \(displayName) resource"
            issues.invalid(path["divisor"], .string(name), detail)
        }
    }
}
