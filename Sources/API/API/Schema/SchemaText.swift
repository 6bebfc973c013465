// Parses the text format of the schema table. Each line is a row of tab-separated fields. The first field is the row's
// type: `R` for a resource, `S` and `C` for a subresource and a column of the preceding `R`, `T` for a type definition,
// `F` for a field of the preceding `T`. Each attribute of an `F` row begins with its letter (`FieldRow`). The table is
// part of the build and a test checks it, so a malformed row traps.
import CSchema

/// The text of the schema table that is embedded in the binary.
struct SchemaText: Sendable {
    static let embedded = SchemaText()

    var bytes: UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(start: tern_schema_bytes(), count: Int(tern_schema_length()))
    }

    /// The tab-separated fields of the line in `span`.
    func columns(_ span: Range<Int>) -> [String] {
        let line = UnsafeRawBufferPointer(rebasing: bytes[span])
        return line.split(separator: UInt8(ascii: "\t"), omittingEmptySubsequences: false).map {
            String(decoding: $0, as: UTF8.self)
        }
    }

    /// Calls `body` with each line's span and first byte.
    func forEachLine(in span: Range<Int>, _ body: (Range<Int>, UInt8) -> Void) {
        let bytes = bytes
        var start = span.lowerBound
        while start < span.upperBound {
            var end = start
            while end < span.upperBound && bytes[end] != UInt8(ascii: "\n") { end += 1 }
            if end > start { body(start..<end, bytes[start]) }
            start = end + 1
        }
    }

    /// The fields of the definition whose `F` rows are in `span`.
    /// `resolve` finds a definition by its full name.
    func fields(in span: Range<Int>, _ resolve: (String) -> TypeID?) -> [FieldSchema] {
        var fields: [FieldSchema] = []
        forEachLine(in: span) { line, _ in fields.append(FieldRow(columns(line), resolve).field) }
        return fields
    }

    /// Expands a short type name: `meta.v1.ObjectMeta` becomes `io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta`.
    static func fullName(_ short: String) -> String {
        let prefixes: [(short: String, full: String)] = [
            ("meta.", "io.k8s.apimachinery.pkg.apis."), ("apiextensions.", "io.k8s.apiextensions-apiserver.pkg.apis."),
            ("apiregistration.", "io.k8s.kube-aggregator.pkg.apis.")
        ]
        return (prefixes.first { short.hasPrefix($0.short) }?.full ?? "io.k8s.api.") + short
    }

    /// Parses a kind such as `policy/v1/Eviction` or `v1/Pod`.
    static func kind(_ text: String) -> GroupVersionKind {
        let parts = text.split(separator: "/").map(String.init)
        return parts.count == 3
            ? GroupVersionKind(parts[0], parts[1], parts[2]) : GroupVersionKind("", parts.first ?? "", parts.last ?? "")
    }
}

/// One pass over the table. It parses the resources, and records only the name and position of each definition.
struct SchemaScan {
    /// The `R` row of a resource, and the subresources and columns that follow it.
    private struct ResourceRows {
        var row: [String]
        var subresources: [SubresourceSchema] = []
        var columns: [ColumnSchema] = []
    }

    private var resourceRows: [ResourceRows] = []
    var resources: [ResourceSchema] { resourceRows.map(Self.parseResource) }
    private(set) var definitionNames: [String] = []
    /// The byte range of each definition's `F` rows. It is empty until `closeDefinition` has found its end.
    private(set) var definitionSpans: [Range<Int>] = []
    private(set) var kinds: [(GroupVersionKind, TypeID)] = []

    init(_ text: SchemaText) {
        var previousLineEnd = 0
        text.forEachLine(in: 0..<text.bytes.count) { line, rowType in
            if rowType == UInt8(ascii: "F") {
                previousLineEnd = line.upperBound
                return
            }
            closeDefinition(at: previousLineEnd)
            addRow(text.columns(line), rowType, end: line.upperBound)
            previousLineEnd = line.upperBound
        }
        closeDefinition(at: previousLineEnd)
    }

    /// Ends the span of the last definition's `F` rows at `end`, unless that span is already set.
    private mutating func closeDefinition(at end: Int) {
        guard let last = definitionSpans.indices.last, definitionSpans[last].isEmpty,
            end > definitionSpans[last].lowerBound
        else { return }
        definitionSpans[last] = definitionSpans[last].lowerBound..<end
    }

    /// Adds a row other than `F`. `end` is the offset at which its line ends.
    private mutating func addRow(_ columns: [String], _ rowType: UInt8, end: Int) {
        switch rowType {
        case UInt8(ascii: "R"): resourceRows.append(ResourceRows(row: columns))
        case UInt8(ascii: "S"): resourceRows[resourceRows.count - 1].subresources.append(Self.parseSubresource(columns))
        case UInt8(ascii: "C"): resourceRows[resourceRows.count - 1].columns.append(Self.parseColumn(columns))
        case UInt8(ascii: "T"):
            // The columns are: T, short name, the kinds that have this definition.
            definitionNames.append(SchemaText.fullName(columns[1]))
            definitionSpans.append(end..<end)
            for kind in columns[2].split(separator: ",") {
                kinds.append((SchemaText.kind(String(kind)), TypeID(definitionNames.count - 1)))
            }
        default: break
        }
    }

    private static func parseResource(_ rows: ResourceRows) -> ResourceSchema {
        // The columns are: R, group, version, kind, plural, singular, short names, flags (`n` namespaced, `s` served),
        // verbs, categories, definition, selectable fields.
        let row = rows.row
        return ResourceSchema(
            resource: GroupVersionResource(row[1], row[2], row[4]), kind: GroupVersionKind(row[1], row[2], row[3]),
            singular: row[5],
            shortNames: splitAtCommas(row[6]), isNamespaced: row[7].contains("n"), verbs: parseVerbs(row[8]),
            categories: splitAtCommas(row[9]),
            isServed: row[7].contains("s"), definition: SchemaText.fullName(row[10]), subresources: rows.subresources,
            columns: rows.columns, selectableFields: splitAtCommas(row[11]))
    }

    /// The columns are: S, name, kind, verbs.
    private static func parseSubresource(_ row: [String]) -> SubresourceSchema {
        SubresourceSchema(name: row[1], kind: SchemaText.kind(row[2]), verbs: parseVerbs(row[3]))
    }

    /// The columns are: C, name, type, format, priority.
    private static func parseColumn(_ row: [String]) -> ColumnSchema {
        ColumnSchema(name: row[1], type: row[2], format: row[3], priority: Int(row[4]) ?? 0)
    }

    private static func splitAtCommas(_ text: String) -> [String] { text.split(separator: ",").map(String.init) }

    private static func parseVerbs(_ text: String) -> [String] {
        text == "*"
            ? ["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"] : splitAtCommas(text)
    }
}

/// One `F` row: name, type, field numbers, then attributes: `r` required, `L` list type, `A` atomic map, `M` merge key
/// of patches, `K` retained keys, `D` default, `E` values of an enumeration, `z` zero equals absent, `e` an empty
/// string is significant, `w` written even if absent (`wn` as null), `R` a patch replaces the object,
/// `g` the name of its Go type.
struct FieldRow {
    let field: FieldSchema

    init(_ row: [String], _ resolve: (String) -> TypeID?) {
        var flags: [Character: String] = [:]
        for attribute in row.dropFirst(4) {
            if let letter = attribute.first { flags[letter] = String(attribute.dropFirst()) }
        }
        let type: FieldType = Self.parseType(row[2][...], resolve)
        field = FieldSchema(
            name: row[1], type: type, isRequired: flags["r"] != nil,
            protoPath: row[3].split(separator: ".").compactMap { UInt32($0) },
            defaultValue: flags["D"].flatMap(Self.parseDefault),
            enumValues: (flags["E"] ?? "").split(separator: "|").map(String.init),
            listType: flags["L"].map(Self.parseListType),
            isAtomicMap: flags["A"] != nil, mergesPatch: flags["M"] != nil, retainsKeys: flags["K"] != nil,
            isReplacedByPatch: flags["R"] != nil,
            mergeKey: flags["M"].flatMap { $0.isEmpty ? nil : $0 }, dropsZero: flags["z"] != nil,
            keepsEmpty: flags["e"] != nil || flags["w"] != nil,
            valueWhenAbsent: flags["w"].map { $0.isEmpty ? type.zero : JSON.null },
            goType: flags["g"])
    }

    /// Parses the `L` attribute: `a` atomic, `s` set, or else the key fields of a map list.
    private static func parseListType(_ text: String) -> ListType {
        switch text {
        case "a": .atomic
        case "s": .set
        default: .map(keys: text.split(separator: ",").map(String.init))
        }
    }

    /// Parses the `D` attribute. Text that is not JSON is a string without its quotes.
    private static func parseDefault(_ text: String) -> JSON? {
        do { return try JSON.parse(Array(text.utf8)) } catch { return .string(text) }
    }

    /// Parses a type: `[` is a list and `{` a map of the type that follows, `@` a reference to a definition, and `|` a
    /// union with a `TypeAlternative`. The other letters are those in `scalarTypes`.
    private static func parseType(_ text: Substring, _ resolve: (String) -> TypeID?) -> FieldType {
        let rest = text.dropFirst()
        switch text.first {
        case "[": return .list(parseType(rest, resolve))
        case "{": return .map(parseType(rest, resolve))
        case "|":
            guard let alternative = rest.first.flatMap({ TypeAlternative(rawValue: $0) }),
                case .reference(let id) = parseType(rest.dropFirst(), resolve)
            else { return .raw }
            return .either(id, or: alternative)
        case "@": return resolve(SchemaText.fullName(String(rest))).map { .reference($0) } ?? .raw
        default: return scalarTypes[String(text)] ?? .raw
        }
    }

    private static let scalarTypes: [String: FieldType] = [
        "s": .string, "i": .int32, "l": .int64, "b": .bool, "d": .double, "q": .quantity, "o": .intOrString, "t": .time,
        "u": .microTime,
        "y": .bytes, "x": .raw
    ]
}
