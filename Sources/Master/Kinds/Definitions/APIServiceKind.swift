// Validation of APIServices, which register the server of an API group version. The name must be `<version>.<group>`.
import API
import Objects

struct APIServiceKind: StoredKind {
    var nameRule: NameRule { .pathSegment }
    var isNamespaced: Bool { false }
    func requiresQualifiedFinalizers(of object: JSON) -> Bool { false }
    var hasStatus: Bool { true }
    var allowsUnconditionalUpdate: Bool { false }

    /// Marks a local APIService, which this API server serves itself, as available from the start.
    func prepareNewObject(_ write: inout WriteRequest) {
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
        let expectedName = "\(version).\(group)"
        Metadata.requireName(
            expectedName, of: object, "must be `spec.version+\".\"+spec.group`: \(Go.quote(expectedName))", &issues)
        if group.isEmpty && version != "v1" {
            issues.required("spec.group", "only v1 may have an empty group and it better be legacy kube")
        }
        if !group.isEmpty { issues.invalid("spec.group", .string(group), Names.dnsSubdomain(group)) }
        // `invalid` adds one error per problem in the list, so none for a valid value.
        issues.invalid("spec.version", .string(version), Names.dns1035Label(version))
        validatePriority("groupPriorityMinimum", max: 20_000, spec, &issues)
        validatePriority("versionPriority", max: 1000, spec, &issues)
        validateBackend(spec, &issues)
    }

    private func validatePriority(_ field: String, max: Int64, _ spec: JSON, _ issues: inout Issues) {
        let value = spec[field]?.int ?? 0
        if (1...max).contains(value) { return }
        issues.invalid(FieldPath("spec")[field], .int(value), "must be positive and less than \(max)")
    }

    private func validateBackend(_ spec: JSON, _ issues: inout Issues) {
        let bundle = spec[text: "caBundle"]
        let skipsTLSVerify = spec["insecureSkipTLSVerify"]?.bool ?? false
        guard let service = spec["service"], service != .null else {
            if !bundle.isEmpty {
                let size = "\(Base64.decodedCount(bundle)) bytes"
                issues.invalid("spec.caBundle", .string(size), "local APIServices may not have a caBundle")
            }
            if skipsTLSVerify {
                let detail = "local APIServices may not have insecureSkipTLSVerify"
                issues.invalid("spec.insecureSkipTLSVerify", true, detail)
            }
            return
        }
        for field in ["namespace", "name"] where service[text: field].isEmpty {
            issues.required(FieldPath("spec.service")[field])
        }
        let port = service["port"]?.int ?? 0
        if !(1...65535).contains(port) {
            let detail = "port is not valid: must be between 1 and 65535, inclusive"
            issues.invalid("spec.service.port", .int(port), detail)
        }
        if skipsTLSVerify && !bundle.isEmpty {
            issues.invalid("spec.insecureSkipTLSVerify", true, "may not be true if caBundle is present")
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource.isEmpty { return issues.addNewFaults(of: new, since: old, check) }
        for (i, condition) in (new["status", "conditions"]?.elements ?? []).enumerated() {
            let path = FieldPath("status.conditions")[i]["status"]
            let status = condition[text: "status"]
            if !["True", "False", "Unknown"].contains(status) {
                issues.unsupported(path, .string(status), ["True", "False", "Unknown"])
            }
        }
    }
}
