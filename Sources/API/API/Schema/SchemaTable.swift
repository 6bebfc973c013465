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
    private let byResource: [GroupVersionResource: ResourceSchema]
    private let byKind: [GroupVersionKind: ResourceSchema]
    private let definitionTable: DefinitionTable

    /// The built-in kinds, for code that needs no others.
    package static let standard = SchemaTable()

    /// The table that is built into the binary.
    package convenience init() {
        let scan = SchemaScan(SchemaText.embedded)
        self.init(scan.resources, DefinitionTable(scan))
    }

    /// Takes the indexes from `earlier`, and updates them for the resources that differ. If several resources have the
    /// same name or kind, the first one counts.
    private init(_ resources: [ResourceSchema], _ definitionTable: DefinitionTable, earlier: SchemaTable? = nil) {
        self.resources = resources
        self.definitionTable = definitionTable
        served = resources.filter(\.isServed)
        var byResource: [GroupVersionResource: ResourceSchema] = earlier?.byResource ?? [:]
        var byKind: [GroupVersionKind: ResourceSchema] = earlier?.byKind ?? [:]
        let changed: [ResourceSchema] = resources.changed(from: earlier?.resources ?? [], by: ===)
        for schema in changed { (byResource[schema.resource], byKind[schema.kind]) = (nil, nil) }
        let groups: Set<String> = Set(changed.map(\.group))
        let (plurals, kinds) = (Set(changed.map(\.resource.resource)), Set(changed.map(\.kind.kind)))
        for schema in resources where groups.contains(schema.group) {
            if plurals.contains(schema.resource.resource), byResource[schema.resource] == nil {
                byResource[schema.resource] = schema
            }
            if kinds.contains(schema.kind.kind), byKind[schema.kind] == nil { byKind[schema.kind] = schema }
        }
        (self.byResource, self.byKind) = (byResource, byKind)
    }

    /// Returns a new table with `additional` appended to the resources of this one. That is quicker if `earlier` has
    /// nearly the same resources as the result.
    package func adding(_ additional: [ResourceSchema], earlier: SchemaTable? = nil) -> SchemaTable {
        SchemaTable(resources + additional, definitionTable, earlier: earlier ?? self)
    }

    package func resource(_ name: GroupVersionResource) -> ResourceSchema? { byResource[name] }

    /// The resource that stores a kind.
    package func resource(kind: GroupVersionKind) -> ResourceSchema? { byKind[kind] }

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
