// Describes the served API resources to the namespace controller and the garbage collector. The master supplies the
// list.

import API

/// A served API resource and the verbs that it supports.
package struct ServedResource: Sendable, Hashable {
    package var resource: GroupVersionResource
    package var kind: GroupVersionKind
    package var isNamespaced: Bool
    package var verbs: [String]

    package init(_ resource: GroupVersionResource, kind: String, isNamespaced: Bool, verbs: [String]) {
        self.resource = resource
        self.kind = GroupVersionKind(resource.group, resource.version, kind)
        self.isNamespaced = isNamespaced
        self.verbs = verbs
    }

    package func allows(_ verb: String) -> Bool { verbs.contains(verb) }
}

/// The resources that are served now, and a way to follow their changes.
package struct ServedResources: Sendable {
    package var current: @Sendable () -> [ServedResource]
    /// Registers a handler that is called after each change of the served resources. The handler must not block.
    package var onChange: @Sendable (_ handler: @escaping @Sendable () -> Void) -> Void
    /// Returns the aggregated APIs whose server is unavailable, as `GROUP/VERSION`. Their resources are unknown.
    package var unavailable: @Sendable () -> [String] = { [] }

    package init(
        current: @escaping @Sendable () -> [ServedResource],
        onChange: @escaping @Sendable (_ handler: @escaping @Sendable () -> Void) -> Void
    ) {
        self.current = current
        self.onChange = onChange
    }

    /// The served resources with only one version of each, because all versions of a resource contain the same objects.
    var oneVersionEach: [ServedResource] { Self.oneVersionEach(of: current()) }

    static func oneVersionEach(of all: [ServedResource]) -> [ServedResource] {
        var seen: Set<String> = []
        return all.filter { seen.insert($0.resource.groupResource).inserted }
    }
}

extension ServedResource {
    /// Takes the resource's name, kind, scope and verbs from its entry in the schema table.
    package init(_ schema: ResourceSchema) {
        self.init(schema.resource, kind: schema.kind.kind, isNamespaced: schema.isNamespaced, verbs: schema.verbs)
    }
}
