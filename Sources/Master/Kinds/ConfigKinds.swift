// Validation of ConfigMaps and Secrets: valid keys, the size limit, and the `immutable` flag.
import API
import Objects

struct ConfigMapKind: StoredKind {
    /// The limit on the total size of the values.
    static let bytesMax = 1024 * 1024

    func check(_ object: JSON, _ issues: inout Issues) {
        var bytes = 0
        for entry in ConfigData.sorted(object["data"]) {
            // `invalid` adds one error per problem in the list, so none for a valid value.
            issues.invalid(FieldPath("data").key(entry.key), .string(entry.key), Names.configMapKey(entry.key))
            if object["binaryData", entry.key] != nil {
                issues.invalid(
                    FieldPath("data").key(entry.key), .string(entry.key), "duplicate of key present in binaryData")
            }
            bytes += entry.value.string?.utf8.count ?? 0
        }
        for entry in ConfigData.sorted(object["binaryData"]) {
            issues.invalid(FieldPath("binaryData").key(entry.key), .string(entry.key), Names.configMapKey(entry.key))
            bytes += Base64.decodedCount(entry.value.string ?? "")
        }
        if bytes > Self.bytesMax { issues.tooLong(.root, bytesMax: Self.bytesMax) }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        ConfigData.validateImmutability(new, old, members: ["data", "binaryData"], &issues)
        check(new, &issues)
    }
}

struct SecretKind: StoredKind {
    func prepareNewObject(_ write: inout WriteRequest) { mergeStringData(&write.object) }

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        mergeStringData(&write.object)
        if (write.object["type"]?.string ?? "").isEmpty { write.object["type"] = old["type"] }
    }

    /// Merges the write-only `stringData` into `data`.
    private func mergeStringData(_ object: inout JSON) {
        for entry in object["stringData"]?.object?.members ?? [] {
            object["data", entry.key] = .string(Base64.encode(Array((entry.value.string ?? "").utf8)))
        }
        object["stringData"] = nil
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        var bytes = 0
        for entry in ConfigData.sorted(object["data"]) {
            issues.invalid(FieldPath("data").key(entry.key), .string(entry.key), Names.configMapKey(entry.key))
            bytes += Base64.decodedCount(entry.value.string ?? "")
        }
        if bytes > ConfigMapKind.bytesMax { issues.tooLong("data", bytesMax: ConfigMapKind.bytesMax) }
        validateKeysForType(object, &issues)
    }

    private func validateKeysForType(_ object: JSON, _ issues: inout Issues) {
        let data = object["data"]
        func require(_ keys: [String]) {
            for key in keys where data?[key] == nil { issues.required(FieldPath("data").key(key)) }
        }
        switch object["type"]?.string ?? "" {
        case "kubernetes.io/service-account-token":
            if (object.annotations["kubernetes.io/service-account.name"] ?? "").isEmpty {
                issues.required("metadata.annotations[kubernetes.io/service-account.name]")
            }
        case "kubernetes.io/dockercfg": validateDockerConfig(".dockercfg", data, &issues)
        case "kubernetes.io/dockerconfigjson": validateDockerConfig(".dockerconfigjson", data, &issues)
        case "kubernetes.io/basic-auth":
            if data?["username"] == nil && data?["password"] == nil { require(["username", "password"]) }
        case "kubernetes.io/ssh-auth":
            if (data?["ssh-privatekey"]?.string ?? "").isEmpty { issues.required("data[ssh-privatekey]") }
        case "kubernetes.io/tls": require(["tls.crt", "tls.key"])
        default: break
        }
    }

    /// Warns about a TLS Secret whose certificate or key contains no PEM data. The Secret is still accepted.
    func warnings(_ write: WriteRequest) -> [String] {
        let object = write.object
        guard object["type"] == "kubernetes.io/tls" else { return [] }
        for (key, inputName) in [("tls.crt", "certificate"), ("tls.key", "key")] {
            let text = Base64.bytes(object["data", key]?.string ?? "").map { String(decoding: $0, as: UTF8.self) } ?? ""
            if !text.contains("-----BEGIN ") { return ["tls: failed to find any PEM data in \(inputName) input"] }
        }
        return []
    }

    private func validateDockerConfig(_ key: String, _ data: JSON?, _ issues: inout Issues) {
        guard let text = data?[key]?.string else { return issues.required(FieldPath("data").key(key)) }
        if let problem = Self.problem(ofRegistries: Base64.bytes(text) ?? []) {
            issues.invalid(FieldPath("data").key(key), "<secret contents redacted>", problem)
        }
    }

    /// Go's error message if a Docker configuration is not a JSON object or null; otherwise nil.
    private static func problem(ofRegistries bytes: [UInt8]) -> String? {
        do throws(JSONError) {
            let wrongType =
                switch try JSON.parse(bytes) {
                case .object, .null: ""
                case .array: "array"
                case .string: "string"
                case .bool: "bool"
                default: "number"
                }
            return wrongType.isEmpty
                ? nil : "json: cannot unmarshal \(wrongType) into Go value of type map[string]interface {}"
        } catch {
            return error.message
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        issues.immutable("type", new["type"], old["type"])
        ConfigData.validateImmutability(new, old, members: ["data"], &issues)
        check(new, &issues)
    }
}

/// Helpers that ConfigMaps and Secrets share.
enum ConfigData {
    static func sorted(_ map: JSON?) -> [JSONObject.Member] { (map?.object?.members ?? []).sorted { $0.key < $1.key } }

    /// If the stored object has `immutable: true`, rejects changes of that flag and of the fields named in `members`.
    static func validateImmutability(_ new: JSON, _ old: JSON, members: [String], _ issues: inout Issues) {
        guard old["immutable"]?.bool == true else { return }
        let detail = "field is immutable when `immutable` is set"
        if new["immutable"]?.bool != true { issues.forbidden("immutable", detail) }
        for field in members where (new[field] ?? [:]) != (old[field] ?? [:]) {
            issues.forbidden(FieldPath(field), detail)
        }
    }
}
