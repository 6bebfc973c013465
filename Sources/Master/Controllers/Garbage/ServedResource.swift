// Describes the served API resources to the namespace controller and the garbage collector. The master supplies the
// list.

import API

/// A resource that can be listed and deleted.
package struct ServedResource: Sendable, Hashable {
    package var resource: GroupVersionResource
    package var kind: GroupVersionKind
    package var isNamespaced: Bool
    package var verbs: Set<String>

    package init(_ resource: GroupVersionResource, kind: String, isNamespaced: Bool, verbs: Set<String>) {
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
    /// Has the handler called after each change; it must not block.
    package var onChange: @Sendable (_ handler: @escaping @Sendable () -> Void) -> Void
    /// `GROUP/VERSION` of groups whose server does not answer: their resources are not known.
    package var unavailable: @Sendable () -> [String] = { [] }

    package init(
        current: @escaping @Sendable () -> [ServedResource],
        onChange: @escaping @Sendable (_ handler: @escaping @Sendable () -> Void) -> Void
    ) {
        self.current = current
        self.onChange = onChange
    }

    /// One version of each resource: all versions show the same objects.
    var withoutTwins: [ServedResource] {
        var seen: Set<String> = []
        return current().filter { seen.insert($0.resource.groupResource).inserted }
    }
}

extension ServedResource {
    /// As the schema table tells it.
    package init(_ schema: ResourceSchema) {
        self.init(schema.resource, kind: schema.kind.kind, isNamespaced: schema.isNamespaced, verbs: Set(schema.verbs))
    }
}
