// Accessors that validation uses to read JSON objects. As in Kubernetes' Go types, an absent field and an empty one are
// mostly treated alike.
import API

extension JSON {
    /// A string member; "" when it is absent.
    package subscript(text key: String) -> String { self[key]?.string ?? "" }

    /// The elements of a list member; none when it is absent.
    package subscript(list key: String) -> [JSON] { self[key]?.elements ?? [] }

    /// Whether a member is present and not null, like a non-nil pointer in Kubernetes' Go types.
    package func has(_ key: String) -> Bool { self[key].map { !$0.isNull } ?? false }

    /// The members of a map in the order of their names.
    package var sortedMembers: [JSONObject.Member] { (object?.members ?? []).sorted { $0.key < $1.key } }
}

// Formatting of structs for error messages.
extension JSON {
    /// The value as Kubernetes prints a struct without JSON tags: every field, under its Go name. The
    /// `stringFields` print as empty instead of null.
    package func printed(_ fields: [String], stringFields: Set<String> = []) -> JSON {
        .object(
            JSONObject(
                uniqueMembers: fields.map { field in
                    .init(
                        key: Self.goName(field),
                        value: printedField(field) ?? (stringFields.contains(field) ? "" : .null))
                }))
    }

    private static func goName(_ field: String) -> String {
        if field == "uid" || field == "apiVersion" { return field == "uid" ? "UID" : "APIVersion" }
        // Go capitalizes a leading acronym as a whole: `SELinuxOptions`, `GMSACredentialSpec`.
        let uppercaseCount = field.hasPrefix("seLinux") ? 2 : field.hasPrefix("gmsa") ? 4 : 1
        return field.prefix(uppercaseCount).uppercased() + field.dropFirst(uppercaseCount)
    }

    private func printedField(_ field: String) -> JSON? {
        guard has(field), let value = self[field] else { return nil }
        switch field {
        case "capabilities": return value.printed(["add", "drop"])
        case "seLinuxOptions":
            let members = ["user", "role", "type", "level"]
            return value.printed(members, stringFields: Set(members))
        case "windowsOptions":
            return value.printed(["gmsaCredentialSpecName", "gmsaCredentialSpec", "runAsUserName", "hostProcess"])
        case "seccompProfile", "appArmorProfile":
            return value.printed(["type", "localhostProfile"], stringFields: ["type"])
        default: return value
        }
    }
}

extension Issues {
    /// Requires a non-empty string field.
    package mutating func requireString(_ object: JSON, _ member: String, at path: FieldPath) {
        if object[text: member].isEmpty { required(path[member]) }
    }

    /// Requires a string field with one of the supported values.
    package mutating func requireOneOf(_ object: JSON, _ member: String, _ supported: [String], at path: FieldPath) {
        if object[text: member].isEmpty {
            required(path[member])
        } else {
            oneOf(path[member], object[member], supported)
        }
    }

    /// Requires a number to be greater than zero, if it is present.
    package mutating func positive(_ path: FieldPath, _ value: JSON?) {
        guard let number = value?.int, number <= 0 else { return }
        invalid(path, value, "must be greater than zero")
    }

    /// Requires a relative path without `..` components.
    package mutating func validateDescendingPath(_ path: FieldPath, _ text: String) {
        if text.hasPrefix(bytes: "/") { invalid(path, .string(text), "must be a relative path") }
        validateNoBacksteps(path, text)
    }

    package mutating func validateNoBacksteps(_ path: FieldPath, _ text: String) {
        if text.pathSteps.contains("..") { invalid(path, .string(text), "must not contain '..'") }
    }

    /// Like `validateDescendingPath`, but also rejects names that begin with `..`, which the kubelet reserves.
    package mutating func validateNonReservedPath(_ path: FieldPath, _ text: String) {
        validateDescendingPath(path, text)
        if text.hasPrefix(bytes: "..") && !text.hasPrefix(bytes: "../") {
            invalid(path, .string(text), "must not start with '..'")
        }
    }

    /// Removes issues that the old object had too: an update is refused only for new ones.
    package func except(_ before: Issues) -> Issues {
        let oldIssues = Set(before.list)
        var newIssues = Issues()
        newIssues.add(list.filter { !oldIssues.contains($0) })
        return newIssues
    }
}

extension JSON {
    /// It stops at the largest number, since an object with a negative generation could never be updated.
    package var nextGeneration: Int64 { generation == .max ? .max : generation + 1 }
}
