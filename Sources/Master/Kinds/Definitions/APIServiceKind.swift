// Validation of APIServices, which register the server of an API group version. The name must be `<version>.<group>`.
import API
import Objects

struct APIServiceKind: StoredKind {
    init() {}
    var names: NameRule { .pathSegment }
    var isNamespaced: Bool { false }
    func requiresQualifiedFinalizers(of object: JSON) -> Bool { false }
    var hasStatus: Bool { true }
    var allowsUnconditionalUpdate: Bool { false }

    /// Marks a local APIService, which this API server serves itself, as available from the start.
    func fill(_ write: inout WriteRequest) {
        let service = write.object["spec", "service"]
        guard service == nil || service == .null else { return }
        let condition: JSON = [
            "type": "Available", "status": "True",
            "lastTransitionTime": .string(Timestamp.text(write.now)), "reason": "Local",
            "message": "Local APIServices are always available"
        ]
        write.object["status"] = ["conditions": [condition]]
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        let spec = object["spec"] ?? [:]
        let (group, version) = (spec[text: "group"], spec[text: "version"])
        let wanted = "\(version).\(group)"
        if object.name != wanted {
            issues.invalid(
                "metadata.name", .string(object.name), "must be `spec.version+\".\"+spec.group`: \(Go.quote(wanted))")
        }
        if group.isEmpty && version != "v1" {
            issues.required("spec.group", "only v1 may have an empty group and it better be legacy kube")
        }
        if !group.isEmpty { issues.invalid("spec.group", .string(group), Names.dnsSubdomain(group)) }
        issues.invalid("spec.version", .string(version), Names.dns1035Label(version))
        priority("groupPriorityMinimum", max: 20_000, spec, &issues)
        priority("versionPriority", max: 1000, spec, &issues)
        checkBackend(spec, &issues)
    }

    private func priority(_ member: String, max: Int64, _ spec: JSON, _ issues: inout Issues) {
        let value = spec[member]?.int ?? 0
        if (1...max).contains(value) { return }
        issues.invalid(FieldPath("spec")[member], .int(value), "must be positive and less than \(max)")
    }

    private func checkBackend(_ spec: JSON, _ issues: inout Issues) {
        let bundle = spec[text: "caBundle"]
        let skips = spec["insecureSkipTLSVerify"]?.bool ?? false
        guard let service = spec["service"], service != .null else {
            if !bundle.isEmpty {
                let size = "\(Base64.decodedCount(bundle)) bytes"
                issues.invalid("spec.caBundle", .string(size), "local APIServices may not have a caBundle")
            }
            if skips {
                let text = "local APIServices may not have insecureSkipTLSVerify"
                issues.invalid("spec.insecureSkipTLSVerify", true, text)
            }
            return
        }
        for member in ["namespace", "name"] where service[text: member].isEmpty {
            issues.required(FieldPath("spec.service")[member])
        }
        let port = service["port"]?.int ?? 0
        if !(1...65535).contains(port) {
            let text = "port is not valid: must be between 1 and 65535, inclusive"
            issues.invalid("spec.service.port", .int(port), text)
        }
        if skips && !bundle.isEmpty {
            issues.invalid("spec.insecureSkipTLSVerify", true, "may not be true if caBundle is present")
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource.isEmpty { return check(new, &issues) }
        for (i, condition) in (new["status", "conditions"]?.elements ?? []).enumerated() {
            let path = FieldPath("status.conditions")[i]["status"]
            let status = condition[text: "status"]
            if !["True", "False", "Unknown"].contains(status) {
                issues.unsupported(path, .string(status), ["True", "False", "Unknown"])
            }
        }
    }
}
