// One API resource as the schema table describes it: names, scope, verbs, subresources, columns and selectable fields.
// Discovery, routing, Table output and selectors read it. The behaviour of each kind is in the module `Kinds`.

/// A resource and its kind. An immutable class, because each request passes it on many times.
package final class ResourceSchema: Sendable {
    package let resource: GroupVersionResource
    package let kind: GroupVersionKind
    package let singular: String
    package let shortNames: [String]
    package let isNamespaced: Bool
    /// The supported verbs, sorted: `create delete deletecollection get list patch update watch`.
    package let verbs: [String]
    package let categories: [String]
    /// Whether this version of Tern serves it.
    package let isServed: Bool
    /// The full name of the kind's definition.
    package let definition: String
    package let subresources: [SubresourceSchema]
    package let columns: [ColumnSchema]
    /// Field labels beyond `metadata.name` (and `metadata.namespace` for namespaced kinds).
    package let selectableFields: [String]
    /// The details of a custom resource; nil for built-in kinds.
    package let custom: CustomKind?

    package init(
        resource: GroupVersionResource, kind: GroupVersionKind, singular: String, shortNames: [String] = [],
        isNamespaced: Bool, verbs: [String], categories: [String] = [], isServed: Bool = true, definition: String,
        subresources: [SubresourceSchema] = [], columns: [ColumnSchema] = [], selectableFields: [String] = [],
        custom: CustomKind? = nil
    ) {
        self.resource = resource
        self.kind = kind
        self.singular = singular
        self.shortNames = shortNames
        self.isNamespaced = isNamespaced
        self.verbs = verbs
        self.categories = categories
        self.isServed = isServed
        self.definition = definition
        self.subresources = subresources
        self.columns = columns
        self.selectableFields = selectableFields
        self.custom = custom
    }

    package var group: String { resource.group }
    package var version: String { resource.version }
    package var plural: String { resource.resource }
    package var listKind: String { custom?.traits.listKind ?? kind.kind + "List" }

    package func subresource(_ name: String) -> SubresourceSchema? { subresources.first { $0.name == name } }
}

/// A subresource. Its kind may belong to another API group, as `policy/v1 Eviction` does.
package struct SubresourceSchema: Sendable, Hashable {
    package var name: String
    package var kind: GroupVersionKind
    package var verbs: [String]

    package init(name: String, kind: GroupVersionKind, verbs: [String]) {
        self.name = name
        self.kind = kind
        self.verbs = verbs
    }
}

/// A column of a Table.
package struct ColumnSchema: Sendable, Hashable {
    package var name: String
    /// `string`, `integer`, `date`, ...
    package var type: String
    /// `name` for the first column, else usually "".
    package var format: String
    /// 0 = always shown, 1 = with `-o wide`.
    package var priority: Int
    package var description: String = ""

    package init(name: String, type: String, format: String, priority: Int, description: String = "") {
        self.name = name
        self.type = type
        self.format = format
        self.priority = priority
        self.description = description
    }
}
