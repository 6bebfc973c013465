// Validation of ConfigMaps and Secrets: valid keys, the size limit, and the `immutable` flag.
import API
import Objects

struct ConfigMapKind: StoredKind {
    init() {}
    /// The limit on the total size of the values.
    static let bytesMax = 1 << 20

    func check(_ object: JSON, _ issues: inout Issues) {
        var bytes = 0
        for member in ConfigData.sorted(object["data"]) {
            issues.invalid(FieldPath("data").key(member.key), .string(member.key), Names.configMapKey(member.key))
            if object["binaryData", member.key] != nil {
                issues.invalid(
                    FieldPath("data").key(member.key), .string(member.key), "duplicate of key present in binaryData")
            }
            bytes += member.value.string?.utf8.count ?? 0
        }
        for member in ConfigData.sorted(object["binaryData"]) {
            issues.invalid(FieldPath("binaryData").key(member.key), .string(member.key), Names.configMapKey(member.key))
            bytes += Base64.decodedCount(member.value.string ?? "")
        }
        if bytes > Self.bytesMax { issues.tooLong(.root, bytesMax: Self.bytesMax) }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        ConfigData.immutability(new, old, members: ["data", "binaryData"], &issues)
        check(new, &issues)
    }
}

struct SecretKind: StoredKind {
    init() {}

    func prepareForCreate(_ write: inout WriteRequest) {
        mergeStrings(&write.object)
        for member in ["deletionTimestamp", "deletionGracePeriodSeconds", "selfLink"] {
            write.object.setValue(nil, at: ["metadata", member])
        }
    }

    func fillUpdate(_ write: inout WriteRequest, old: JSON, subresource: String) {
        mergeStrings(&write.object)
        if (write.object["type"]?.string ?? "").isEmpty { write.object["type"] = old["type"] }
    }

    /// Merges the write-only `stringData` into `data`.
    private func mergeStrings(_ object: inout JSON) {
        for member in object["stringData"]?.object?.members ?? [] {
            object["data", member.key] = .string(Base64.encode(Array((member.value.string ?? "").utf8)))
        }
        object["stringData"] = nil
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        var bytes = 0
        for member in ConfigData.sorted(object["data"]) {
            issues.invalid(FieldPath("data").key(member.key), .string(member.key), Names.configMapKey(member.key))
            bytes += Base64.decodedCount(member.value.string ?? "")
        }
        if bytes > ConfigMapKind.bytesMax { issues.tooLong("data", bytesMax: ConfigMapKind.bytesMax) }
        typed(object, &issues)
    }

    private func typed(_ object: JSON, _ issues: inout Issues) {
        let data = object["data"]
        func require(_ keys: [String]) {
            for key in keys where data?[key] == nil { issues.required(FieldPath("data").key(key)) }
        }
        switch object["type"]?.string ?? "" {
        case "kubernetes.io/service-account-token":
            if (object.annotations["kubernetes.io/service-account.name"] ?? "").isEmpty {
                issues.required("metadata.annotations[kubernetes.io/service-account.name]")
            }
        case "kubernetes.io/dockercfg": registry(".dockercfg", data, &issues)
        case "kubernetes.io/dockerconfigjson": registry(".dockerconfigjson", data, &issues)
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
        for (key, shown) in [("tls.crt", "certificate"), ("tls.key", "key")] {
            let text = Base64.bytes(object["data", key]?.string ?? "").map { String(decoding: $0, as: UTF8.self) } ?? ""
            if !text.contains("-----BEGIN ") { return ["tls: failed to find any PEM data in \(shown) input"] }
        }
        return []
    }

    private func registry(_ key: String, _ data: JSON?, _ issues: inout Issues) {
        guard let text = data?[key]?.string else { return issues.required(FieldPath("data").key(key)) }
        if let problem = Self.problem(ofRegistries: Base64.bytes(text) ?? []) {
            issues.invalid(FieldPath("data").key(key), "<secret contents redacted>", problem)
        }
    }

    private static func problem(ofRegistries bytes: [UInt8]) -> String? {
        do throws(JSONError) {
            let found =
                switch try JSON.parse(bytes) {
                case .object, .null: ""
                case .array: "array"
                case .string: "string"
                case .bool: "bool"
                default: "number"
                }
            return found.isEmpty ? nil : "json: cannot unmarshal \(found) into Go value of type map[string]interface {}"
        } catch {
            return error.message
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        issues.immutable("type", new["type"], old["type"])
        ConfigData.immutability(new, old, members: ["data"], &issues)
        check(new, &issues)
    }
}

enum ConfigData {
    static func sorted(_ map: JSON?) -> [JSONObject.Member] { (map?.object?.members ?? []).sorted { $0.key < $1.key } }

    static func immutability(_ new: JSON, _ old: JSON, members: [String], _ issues: inout Issues) {
        guard old["immutable"]?.bool == true else { return }
        let text = "field is immutable when `immutable` is set"
        if new["immutable"]?.bool != true { issues.forbidden("immutable", text) }
        for member in members where (new[member] ?? [:]) != (old[member] ?? [:]) {
            issues.forbidden(FieldPath(member), text)
        }
    }
}
