// The table of all kinds (Sources/API/CSchema/*.tern), embedded in the binary. It drives decoding, defaults, patches,
// protobuf, Table output, discovery and OpenAPI. Resources are parsed at start, type definitions on first use. A table
// is immutable except for its cache of parsed definitions. Kinds that are defined at run time go into a new table
// (`adding`), which shares the definitions of the old one.
import CSchema
import Synchronization

/// All kinds that are known at one moment.
package final class SchemaTable: Sendable {
    package let resources: [ResourceSchema]
    /// The resources that this version serves, in table order.
    package let served: [ResourceSchema]
    private let byResource: [GroupVersionResource: Int]
    private let byKind: [GroupVersionKind: Int]
    private let definitionTable: DefinitionTable

    /// The built-in kinds, for code that needs no others.
    package static let standard = SchemaTable()

    /// The table that is built into the binary.
    package convenience init() {
        let scan = SchemaScan(SchemaText.embedded)
        self.init(scan.resources, DefinitionTable(scan))
    }

    private init(_ resources: [ResourceSchema], _ definitionTable: DefinitionTable) {
        self.resources = resources
        self.definitionTable = definitionTable
        served = resources.filter(\.isServed)
        byResource = Dictionary(
            resources.enumerated().map { ($1.resource, $0) }, uniquingKeysWith: { first, _ in first })
        byKind = Dictionary(resources.enumerated().map { ($1.kind, $0) }, uniquingKeysWith: { first, _ in first })
    }

    /// Returns a new table with `additional` appended to the resources of this one.
    package func adding(_ additional: [ResourceSchema]) -> SchemaTable {
        SchemaTable(resources + additional, definitionTable)
    }

    package func resource(_ name: GroupVersionResource) -> ResourceSchema? { byResource[name].map { resources[$0] } }

    /// The resource that stores a kind.
    package func resource(kind: GroupVersionKind) -> ResourceSchema? { byKind[kind].map { resources[$0] } }

    /// The definition with a full name (`io.k8s.api.core.v1.Pod`).
    package func type(named name: String) -> TypeSchema? { definitionTable.ids[name].map(type) }

    /// The definition of a kind, including kinds that are not resources (DeleteOptions, Scale, Eviction, lists).
    package func type(of kind: GroupVersionKind) -> TypeSchema? {
        if let id = definitionTable.idsByKind[kind] { return type(id) }
        let isMetaKind = ["DeleteOptions", "WatchEvent", "Status"].contains(kind.kind)
        return isMetaKind ? type(named: "io.k8s.apimachinery.pkg.apis.meta.v1.\(kind.kind)") : nil
    }

    /// The definition with this ID. It is parsed on first use.
    package func type(_ id: TypeID) -> TypeSchema { definitionTable.type(id) }

    /// The protobuf layout of a definition. It is compiled on first use and stays valid as long as this table.
    func layout(_ id: TypeID) -> UnsafePointer<WireLayout> { definitionTable.layouts.layout(id, self) }

    /// The full names of all definitions, in table order.
    package var definitions: [String] { definitionTable.names }
}

/// The built-in definitions, which all tables share.
private final class DefinitionTable: Sendable {
    let names: [String]
    let ids: [String: TypeID]
    let idsByKind: [GroupVersionKind: TypeID]
    /// The protobuf layouts that have been compiled so far.
    let layouts = WireLayouts()
    /// The byte range of each definition's fields in the embedded text. Like `names` and `parsed`, it is indexed by
    /// `TypeID`.
    private let spans: [Range<Int>]
    private let parsed: Mutex<[TypeSchema?]>

    /// `scan` is the first pass over the text, which has found the definitions but not parsed their fields.
    init(_ scan: SchemaScan) {
        names = scan.definitionNames
        spans = scan.definitionSpans
        ids = Dictionary(
            scan.definitionNames.enumerated().map { ($1, TypeID($0)) }, uniquingKeysWith: { first, _ in first })
        idsByKind = Dictionary(scan.kinds, uniquingKeysWith: { first, _ in first })
        parsed = Mutex(Array(repeating: nil, count: scan.definitionNames.count))
    }

    func type(_ id: TypeID) -> TypeSchema {
        parsed.withLock { cache in
            precondition(cache.indices.contains(id.index), "a type of another table: \(id.index)")
            if let cached = cache[id.index] { return cached }
            let fields = SchemaText.embedded.fields(in: spans[id.index]) { ids[$0] }
            let schema = TypeSchema(id: id, name: names[id.index], fields: fields)
            cache[id.index] = schema
            return schema
        }
    }
}
