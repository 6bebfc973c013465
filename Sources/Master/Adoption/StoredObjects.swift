// Reads the keys of a master's store as objects, the way a master serves them. No I/O.
import API
import KVCore
import Objects

package struct StoredObjects {
    /// An object and the resource that it belongs to, in the version in which it is stored.
    package struct Entry {
        package var resource: GroupVersionResource
        /// The object as it is stored, with its resourceVersion.
        package var object: JSON
        /// Nil for a built-in kind, and for a version that the definition no longer has.
        var custom: ResourceSchema?
        var stored: StoredObject
        var isBuiltIn: Bool

        /// The object with the defaults of its definition.
        package var served: JSON { custom.flatMap { stored.tree($0) } ?? object }
        package var title: String { StoredObjects.title(resource, object) }
    }

    private static let prefixes: [([UInt8], ResourceSchema)] = KubernetesLayout.resources.map {
        (Array(StoreKey.prefix($0.resource).utf8), $0)
    }
    private let records: OrderedTree
    private let ring: KeyRing?
    private var definitions: [String: (kind: String, versions: [ResourceSchema])] = [:]

    package init(_ records: OrderedTree, _ ring: KeyRing?) throws {
        (self.records, self.ring) = (records, ring)
        let cache: SchemaCache = SchemaCache(SchemaExpressions())
        try records.forEach(.prefix(Key(StoreKey.prefix(Definition.resource)))) { record in
            let definition: JSON = try entry(record).object
            definitions[definition.name] = (
                definition["spec", "names", "kind"]?.string ?? "", Definition.resources(try opened(record), cache)
            )
            return true
        }
    }

    package static func title(_ resource: GroupVersionResource, _ object: JSON) -> String {
        "\(resource.groupResource) \(object.namespace.isEmpty ? "" : "\(object.namespace)/")\(object.name)"
    }

    /// Passes each key that holds an object to `body`.
    package func forEach(_ body: (KeyValue) throws -> Void) rethrows {
        try records.forEach(.prefix(Key(KubernetesLayout.root))) { record in
            if !record.key.bytes.starts(with: ExportedStore.allocations.utf8) { try body(record) }
            return true
        }
    }

    package func object(at key: Key) throws -> JSON? { try records.get(key).map { try entry($0).object } }

    /// The names of the objects of a resource without namespaces.
    func names(of resource: GroupVersionResource) -> [String] {
        let prefix: Key = Key(StoreKey.prefix(resource))
        var names: [String] = []
        records.forEach(.prefix(prefix)) { record in
            names.append(String(decoding: record.key.bytes.dropFirst(prefix.bytes.count), as: UTF8.self))
            return true
        }
        return names
    }

    private func opened(_ record: KeyValue) throws -> KeyValue {
        guard record.isEncrypted else { return record }
        guard let ring else { throw AdoptionError("it is encrypted, and there is no encryption configuration") }
        var plain: KeyValue = record
        plain.value = try ring.open(record.value, at: record.key)
        return plain
    }

    package func entry(_ record: KeyValue) throws -> Entry {
        let damaged: AdoptionError = AdoptionError("its value is no object")
        guard let stored = StoredObject(try opened(record).value, revision: record.modRevision) else { throw damaged }
        if let (_, resource) = Self.prefixes.first(where: { record.key.bytes.starts(with: $0.0) }) {
            guard let object = stored.tree(resource.kind) else { throw damaged }
            return Entry(resource: resource.resource, object: object, stored: stored, isBuiltIn: true)
        }
        guard let (group, plural) = KubernetesLayout.customResource(String(decoding: record.key.bytes, as: UTF8.self)),
            let definition = definitions["\(plural).\(group)"], !stored.version.isEmpty
        else { throw AdoptionError("it has no CustomResourceDefinition") }
        guard let object = stored.tree(GroupVersionKind(group, stored.version, definition.kind)) else { throw damaged }
        return Entry(
            resource: GroupVersionResource(group, stored.version, plural), object: object,
            custom: definition.versions.first { $0.version == stored.version }, stored: stored, isBuiltIn: false)
    }
}
