// Validation of a container's environment variables and their sources. The checks of downward API fields also serve
// volumes.
import API
import Objects

enum EnvironmentValidation {
    static func check(_ container: JSON, at path: FieldPath, _ issues: inout Issues) {
        for (i, variable) in container[list: "env"].enumerated() {
            let here = path["env"][i]
            let name = variable[text: "name"]
            if name.isEmpty {
                issues.required(here["name"])
            } else {
                issues.invalid(here["name"], .string(name), Names.environmentVariable(name))
            }
            guard let source = variable["valueFrom"], !source.isNull else { continue }
            valueFrom(source, hasValue: !variable[text: "value"].isEmpty, at: here["valueFrom"], &issues)
        }
        for (i, source) in container[list: "envFrom"].enumerated() {
            whole(source, at: path["envFrom"], index: i, &issues)
        }
    }

    private static func valueFrom(_ source: JSON, hasValue: Bool, at path: FieldPath, _ issues: inout Issues) {
        let given = ["fieldRef", "resourceFieldRef", "configMapKeyRef", "secretKeyRef", "fileKeyRef"].filter(source.has)
        for member in given {
            let reference = source[member] ?? [:]
            switch member {
            case "fieldRef": DownwardValidation.field(reference, isVolume: false, at: path[member], &issues)
            case "resourceFieldRef": DownwardValidation.resource(reference, isVolume: false, at: path[member], &issues)
            case "fileKeyRef": file(reference, at: path[member], &issues)
            default: key(reference, at: path[member], &issues)
            }
        }
        if given.isEmpty {
            let text =
                "must specify one of: `fieldRef`, `resourceFieldRef`, `configMapKeyRef`, `secretKeyRef` or `fileKeyRef`"
            issues.invalid(path, "", text)
        } else if hasValue {
            issues.invalid(path, "", "may not be specified when `value` is not empty")
        } else if given.count > 1 {
            issues.invalid(path, "", "may not have more than one field specified at a time")
        }
    }

    /// Checks a `configMapKeyRef` or `secretKeyRef`.
    private static func key(_ reference: JSON, at path: FieldPath, _ issues: inout Issues) {
        let name = reference[text: "name"]
        issues.invalid(path["name"], .string(name), Names.dnsSubdomain(name))
        let key = reference[text: "key"]
        if key.isEmpty {
            issues.required(path["key"])
        } else {
            issues.invalid(path["key"], .string(key), Names.configMapKey(key))
        }
    }

    /// Checks a `fileKeyRef`, which reads a variable from a file in a volume.
    private static func file(_ reference: JSON, at path: FieldPath, _ issues: inout Issues) {
        for (member, rule) in [("key", Names.environmentVariable), ("volumeName", Names.label)] {
            let text = reference[text: member]
            if text.isEmpty {
                issues.required(path[member])
            } else {
                issues.invalid(path[member], .string(text), rule(text))
            }
        }
        let file = reference[text: "path"]
        if file.isEmpty { issues.required(path["path"]) } else { issues.noBacksteps(path["path"], file) }
    }

    /// Checks an entry of `envFrom`. As in Kubernetes, some error paths omit the entry's index.
    private static func whole(_ source: JSON, at path: FieldPath, index: Int, _ issues: inout Issues) {
        let prefix = source[text: "prefix"]
        if !prefix.isEmpty {
            issues.invalid(path[index]["prefix"], .string(prefix), Names.environmentVariable(prefix))
        }
        let given = ["configMapRef", "secretRef"].filter(source.has)
        for member in given {
            let name = source[member]?[text: "name"] ?? ""
            if name.isEmpty {
                issues.required(path[index][member]["name"])
            } else {
                let problems = NameRule.subdomain.problems(name, isPrefix: true)
                issues.invalid(path[index][member]["name"], .string(name), problems)
            }
        }
        if given.isEmpty {
            issues.invalid(path, "", "must specify one of: `configMapRef` or `secretRef`")
        } else if given.count > 1 {
            issues.invalid(path, "", "may not have more than one field specified at a time")
        }
    }

    /// Checks that environment files are in `emptyDir` volumes of the pod.
    static func files(_ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        for container in ContainerValidation.all(of: spec, at: path) {
            for (i, variable) in container.value[list: "env"].enumerated() {
                guard let reference = variable["valueFrom", "fileKeyRef"], !reference.isNull else { continue }
                let name = reference[text: "volumeName"]
                let here = container.path["env"][i]["valueFrom"]["fileKeyRef"]["volumeName"]
                let volume = spec[list: "volumes"].last { $0[text: "name"] == name }
                if volume == nil {
                    issues.notFound(here, .string(name))
                } else if volume?.has("emptyDir") != true {
                    issues.invalid(here, .string(name), "referenced volume must be of type emptyDir")
                }
            }
        }
    }
}

/// Validation of downward API references (`fieldRef` and `resourceFieldRef`) in environment variables and volumes.
enum DownwardValidation {
    private static let ofVariables = [
        "metadata.name", "metadata.namespace", "metadata.uid", "spec.nodeName", "spec.serviceAccountName",
        "status.hostIP", "status.hostIPs", "status.podIP", "status.podIPs"
    ]
    private static let ofFiles = [
        "metadata.annotations", "metadata.labels", "metadata.name", "metadata.namespace", "metadata.uid"
    ]
    /// Field paths that upstream knows but offers neither to variables nor to volumes.
    private static let others = ["spec.restartPolicy", "spec.schedulerName", "status.phase"]

    static func field(_ field: JSON, isVolume: Bool, at path: FieldPath, _ issues: inout Issues) {
        if field[text: "apiVersion"].isEmpty { return issues.required(path["apiVersion"]) }
        let text = field[text: "fieldPath"]
        if text.isEmpty { return issues.required(path["fieldPath"]) }
        func refuse(_ why: String) {
            issues.invalid(path["fieldPath"], .string(text), "error converting fieldPath: \(why)")
        }
        if field[text: "apiVersion"] != "v1" {
            return refuse("unsupported pod version: \(field[text: "apiVersion"])")
        }
        if let (map, key) = subscripted(text) {
            guard ["metadata.annotations", "metadata.labels"].contains(map) else {
                return refuse("field label does not support subscript: \(text)")
            }
            let shown = map == "metadata.labels" ? key : key.lowercased()
            return issues.invalid(path, .string(shown), Names.qualifiedName(shown))
        }
        let known = text == "spec.host" ? "spec.nodeName" : text
        guard (ofVariables + ofFiles + others).contains(known) else {
            return refuse("field label not supported: \(text)")
        }
        issues.oneOf(path["fieldPath"], .string(known), isVolume ? ofFiles : ofVariables)
    }

    /// Splits a path such as `metadata.labels['app']` into its map and key.
    private static func subscripted(_ text: String) -> (map: String, key: String)? {
        guard text.hasSuffix("']"), let open = text.firstRange(of: "['"), open.lowerBound != text.startIndex,
            open.upperBound <= text.index(text.endIndex, offsetBy: -2)
        else { return nil }
        return (String(text[..<open.lowerBound]), String(text[open.upperBound...].dropLast(2)))
    }

    private static let amounts = [
        "limits.cpu", "limits.ephemeral-storage", "limits.memory", "requests.cpu", "requests.ephemeral-storage",
        "requests.memory"
    ]
    private static let units = [
        "1", "1k", "1M", "1G", "1T", "1P", "1E", "1Ki", "1Mi", "1Gi", "1Ti", "1Pi", "1Ei"
    ]

    static func resource(_ field: JSON, isVolume: Bool, at path: FieldPath, _ issues: inout Issues) {
        let name = field[text: "resource"]
        let isHugePages = ["limits.hugepages-", "requests.hugepages-"].contains(where: name.hasPrefix)
        if isVolume && field[text: "containerName"].isEmpty {
            issues.required(path["containerName"])
        } else if name.isEmpty {
            issues.required(path["resource"])
        } else if !isHugePages {
            issues.oneOf(path["resource"], .string(name), amounts)
        }
        guard let divisor = Quantity(field["divisor"]), !divisor.isZero else { return }
        let kinds = ["memory": "memory", "ephemeral-storage": "local ephemeral storage"]
        let kind = isHugePages ? "hugepages" : kinds[String(name.drop { $0 != "." }.dropFirst())]
        if name.hasSuffix(".cpu") && amounts.contains(name) {
            if ["1m", "1"].contains(divisor.text) { return }
            issues.invalid(
                path["divisor"], .string(name), "only divisor's values 1m and 1 are supported with the cpu resource")
        } else if let kind, isHugePages || amounts.contains(name), !units.contains(divisor.text) {
            let text =
                "only divisor's values \(units.joined(separator: ", ")) are supported with the \(kind) resource"
            issues.invalid(path["divisor"], .string(name), text)
        }
    }
}
