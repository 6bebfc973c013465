// Decodes request bodies (JSON, YAML or protobuf) into JSON trees and checks them against the schema, with
// kube-apiserver's errors and warnings. Malformed input gives a 400; it never causes a trap or an allocation beyond the
// body's size. No I/O.
import API
import NIOCore

/// The levels of `fieldValidation`.
package enum FieldValidation: String, Sendable {
    case ignore = "Ignore"
    case warn = "Warn"
    case strict = "Strict"
}

package struct BodyDecoder: Sendable {
    /// The maximum number of bytes of a body that an error message repeats.
    private static let echoedBytesMax = 4096

    package let schema: SchemaTable
    package var validation: FieldValidation = .warn
    /// Strict decoding problems that were found in a patch. They are reported together with those of the patched
    /// object.
    package var problems: [String] = []
    /// Whether validation sees the nulls that a custom resource's schema forbids. In Kubernetes it does so only after
    /// an apply; in other writes they count as absent.
    package var keepsRefusedNulls: Bool = false

    package init(schema: SchemaTable, validation: FieldValidation = .warn, problems: [String] = []) {
        self.schema = schema
        self.validation = validation
        self.problems = problems
    }

    /// The duplicate keys in a request body. `text` is the body if it is JSON, and empty for YAML.
    package struct DuplicateKeys {
        var keys: [String] = []
        var text: [UInt8] = []
    }

    /// An unchecked tree, and the duplicate keys found while parsing it.
    package struct Raw {
        package var tree: JSON
        package var duplicateKeys = DuplicateKeys()

        package init(tree: JSON, duplicateKeys: DuplicateKeys = DuplicateKeys()) {
            self.tree = tree
            self.duplicateKeys = duplicateKeys
        }
    }

    /// A tree that has been checked against its schema, with the warnings for the client.
    package struct Decoded: Sendable {
        package var object: JSON
        package var warnings: [String]
        /// Whether the object had labels before it got its defaults.
        package var bringsLabels: Bool = true

        package init(object: JSON, warnings: [String] = []) {
            self.object = object
            self.warnings = warnings
        }
    }

    /// Parses a body without checking it against a schema. `expected` is the kind that the URL names. Only the body of a
    /// built-in kind may leave its kind and version to the URL.
    package func parse(
        _ body: ByteBuffer, contentType: String?, expected: GroupVersionKind? = nil
    ) throws(StatusError) -> Raw {
        let raw: Raw = try read(body, contentType: contentType, expected: expected)
        guard case .object = raw.tree, raw.tree.kind.isEmpty || raw.tree.apiVersion.isEmpty, let expected,
            schema.resource(kind: expected)?.custom != nil
        else { return raw }
        guard raw.tree.kind.isEmpty else { throw Self.wrongVersion("", expected) }
        let bytes = Array(body.readableBytesView)
        let text = String(decoding: bytes.prefix(Self.echoedBytesMax), as: UTF8.self)
        throw Status.unrecognized(wanted: expected.kind, "Object 'Kind' is missing in '\(text)'", body: bytes)
    }

    private func read(
        _ body: ByteBuffer, contentType: String?, expected: GroupVersionKind?
    ) throws(StatusError) -> Raw {
        let wanted = expected?.kind ?? ""
        let bytes = Array(body.readableBytesView)
        let type = contentType.flatMap { MediaType($0)?.type } ?? "application/json"
        var duplicates: [String] = []
        switch type {
        case "application/json":
            do {
                let tree = try JSON.parse(bytes, duplicates: &duplicates)
                return Raw(
                    tree: tree, duplicateKeys: DuplicateKeys(keys: duplicates, text: duplicates.isEmpty ? [] : bytes))
            } catch {
                throw Status.unparsable(wanted: wanted, error, body: bytes)
            }
        case "application/yaml", "application/x-yaml", "text/yaml":
            do {
                let tree = try YAML.parse(bytes, duplicates: &duplicates)
                return Raw(tree: tree, duplicateKeys: DuplicateKeys(keys: duplicates))
            } catch {
                throw Status.unrecognized(wanted: wanted, error.message, body: bytes)
            }
        case "application/vnd.kubernetes.protobuf":
            do { return Raw(tree: try schema.decodeProtobuf(bytes, expected: expected)) } catch {
                throw Status.unrecognized(wanted: wanted, error.message, body: bytes)
            }
        default: throw Status.unsupportedMediaType(Encoding.mediaTypes)
        }
    }

    /// Parses and checks a body that must be of `kind` (or of one of `others`, e.g. another version of an Eviction).
    package func decode(
        _ body: ByteBuffer, contentType: String?, as kind: GroupVersionKind, others: [GroupVersionKind] = []
    )
        throws(StatusError) -> Decoded
    {
        let raw = try parse(body, contentType: contentType, expected: kind)
        guard case .object = raw.tree else {
            throw Status.notAnObject(wanted: kind.kind, raw.tree, body: Array(body.readableBytesView))
        }
        return try check(raw.tree, as: kind, others: others, duplicateKeys: raw.duplicateKeys)
    }

    /// Checks a tree's kind and fields, and then applies the defaults.
    package func check(
        _ input: JSON, as kind: GroupVersionKind, others: [GroupVersionKind] = [],
        duplicateKeys: DuplicateKeys = DuplicateKeys()
    ) throws(StatusError) -> Decoded {
        if let custom = schema.resource(kind: kind)?.custom { return try check(input, as: kind, custom, duplicateKeys) }
        var tree = input
        let actualKind = GroupVersionKind(
            apiVersion: tree.apiVersion.isEmpty ? kind.apiVersion : tree.apiVersion,
            kind: tree.kind.isEmpty ? kind.kind : tree.kind)
        guard actualKind == kind || others.contains(actualKind) else { throw wrongKind(actualKind, kind) }
        tree["kind"] = .string(kind.kind)
        tree["apiVersion"] = .string(kind.apiVersion)
        let checked: CheckedObject
        do { checked = try schema.check(tree, as: kind) } catch {
            throw Status.cannotHandle(kind, as: kind.kind, error.message)
        }
        var decoded = try decoded(checked, kind, duplicateKeys)
        decoded.bringsLabels = decoded.object["metadata", "labels"] != nil
        schema.applyDefaults(&decoded.object, as: kind)
        return decoded
    }

    /// Rejects, warns about or ignores unknown and duplicate fields, as `fieldValidation` says.
    private func decoded(
        _ checked: CheckedObject, _ kind: GroupVersionKind, _ duplicateKeys: DuplicateKeys
    ) throws(StatusError) -> Decoded {
        let problems = self.problems + Self.problems(duplicateKeys, checked)
        if validation == .strict && !problems.isEmpty {
            throw Status.cannotHandle(kind, as: kind.kind, Status.strictDecoding(problems))
        }
        return Decoded(object: checked.object, warnings: validation == .warn ? Self.warnings(of: problems) : [])
    }

    /// Checks a custom resource against the schema of its CRD, which also applies the defaults.
    private func check(
        _ input: JSON, as kind: GroupVersionKind, _ custom: CustomKind, _ duplicateKeys: DuplicateKeys
    ) throws(StatusError) -> Decoded {
        if !input.apiVersion.isEmpty && input.apiVersion != kind.apiVersion {
            throw Self.wrongVersion(input.apiVersion, kind)
        }
        if !input.kind.isEmpty && input.kind != kind.kind {
            var issues = Issues()
            issues.invalid("kind", .string(input.kind), "must be \(kind.kind)")
            throw Status.invalid(GroupVersionKind(kind.group, kind.version, input.kind), input.name, issues.list)
        }
        var tree = input
        tree["kind"] = .string(kind.kind)
        tree["apiVersion"] = .string(kind.apiVersion)
        let checked: CheckedObject
        do { checked = try schema.check(tree, as: custom, keepsRefusedNulls: keepsRefusedNulls) } catch {
            throw Status.cannotHandle(kind, as: kind.kind, error.message)
        }
        // Kubernetes parses a custom resource before it consults the schema, so all duplicates come first.
        guard !duplicateKeys.text.isEmpty else { return try decoded(checked, kind, duplicateKeys) }
        var decoder = self
        decoder.problems += JSONOutline.problems(duplicatePaths: duplicateKeys.keys, unknownPaths: [], in: [])
        return try decoder.decoded(checked, kind, DuplicateKeys())
    }

    /// Turns decoding problems into warnings. The single problem that lists a YAML body's duplicate keys becomes one
    /// warning per line.
    package static func warnings(of problems: [String]) -> [String] {
        problems.flatMap { problem -> [String] in
            for prefix in ["error converting YAML to JSON: ", ""] {
                let heading = prefix + yamlHeading
                guard problem.hasPrefix(heading) else { continue }
                return problem.dropFirst(heading.count).split(separator: "\n").map { line in
                    String(line.drop { $0 == " " })
                }
            }
            return [problem]
        }
    }

    package static let yamlHeading = "yaml: unmarshal errors:\n  "

    /// Kubernetes' messages for duplicate keys and unknown fields: in source order for JSON, and under one heading for
    /// YAML.
    private static func problems(_ duplicateKeys: DuplicateKeys, _ checked: CheckedObject) -> [String] {
        if duplicateKeys.keys.isEmpty { return checked.unknownFields }
        if duplicateKeys.text.isEmpty {
            return [yamlHeading + duplicateKeys.keys.joined(separator: "\n  ")] + checked.unknownFields
        }
        return JSONOutline.problems(
            duplicatePaths: duplicateKeys.keys, unknownPaths: checked.unknownPaths, in: duplicateKeys.text)
    }

    /// Sorts the keys of free-form members (a ControllerRevision's data), as upstream does in objects that it has built
    /// itself. A client's own JSON keeps its order.
    /// A member that equals the one in `old` is left as it is.
    package func sortingFreeForm(_ input: JSON, _ kind: GroupVersionKind, unlessSameAs old: JSON? = nil) -> JSON {
        var object = input
        for field in schema.type(of: kind)?.fields ?? [] {
            guard case .raw = field.type, let value = object[field.name], value != old?[field.name] else { continue }
            object[field.name] = value.sorted
        }
        return object
    }

    private static func wrongVersion(_ actual: String, _ kind: GroupVersionKind) -> StatusError {
        Status.badRequest(
            "the API version in the data (\(actual)) does not match the expected API version (\(kind.apiVersion))")
    }

    private func wrongKind(_ actualKind: GroupVersionKind, _ kind: GroupVersionKind) -> StatusError {
        if schema.type(of: actualKind) == nil {
            return Status.cannotHandle(
                actualKind, as: kind.kind,
                "no kind \(Go.quote(actualKind.kind)) is registered for version \(Go.quote(actualKind.apiVersion)) "
                    + "in scheme \"pkg/api/legacyscheme/scheme.go:30\"")
        }
        if actualKind.kind == kind.kind { return Self.wrongVersion(actualKind.apiVersion, kind) }
        return Status.cannotHandle(
            actualKind, as: kind.kind,
            "converting (\(actualKind.version).\(actualKind.kind)) to (\(kind.goPackage).\(kind.kind)): "
                + "unknown conversion")
    }
}

extension GroupVersionKind {
    /// The Go package of the kind in messages: `core`, `apps`, `rbac`.
    package var goPackage: String { group.isEmpty ? "core" : String(group.prefix { $0 != "." }) }
}
