// Parses the arguments by which a user names objects: `namespace/shop`, `deployment/web service/web`, `configmaps`,
// `deployment web api`, with the names and short names that kubectl accepts. No I/O.
import API

/// The arguments name no valid objects.
package struct SelectionError: Error, Sendable, Hashable, CustomStringConvertible {
    package var description: String
}

package struct Selection: Sendable {
    private struct Target: Sendable {
        var resource: ResourceSchema
        /// The object's name; nil for all objects.
        var name: String?
    }

    private var targets: [Target] = []
    /// Namespaces that are selected with all their objects.
    package private(set) var namespaces: Set<String> = []
    private let namespace: String

    /// Parses the command-line arguments. `namespace` applies to the namespaced objects that they name.
    package init(_ words: [String], namespace: String, schema: SchemaTable) throws(SelectionError) {
        self.namespace = namespace
        guard let first = words.first else { throw SelectionError(description: "name the objects to bring back") }
        let wordsWithSlash = words.filter { $0.contains("/") }.count
        guard wordsWithSlash == 0 || wordsWithSlash == words.count else {
            throw SelectionError(description: "write TYPE/NAME for each object, or TYPE NAME NAME ...")
        }
        var pairs: [(String, String?)] = []
        if wordsWithSlash > 0 {
            for word in words {
                let pair = word.split(separator: "/", omittingEmptySubsequences: false).map(String.init)
                guard pair.count == 2, !pair[0].isEmpty, !pair[1].isEmpty else {
                    throw SelectionError(description: "'\(word)' is not TYPE/NAME")
                }
                pairs.append((pair[0], pair[1]))
            }
        } else {
            if words.count == 1 { pairs.append((first, nil)) }
            for name in words.dropFirst() { pairs.append((first, name)) }
        }
        for (type, name) in pairs {
            guard let resource = Self.resource(type.lowercased(), schema) else {
                throw SelectionError(description: "there is no type '\(type)'")
            }
            targets.append(Target(resource: resource, name: name))
            if resource.resource == .namespaces {
                guard let name else { throw SelectionError(description: "name the namespace: namespace/NAME") }
                namespaces.insert(name)
            }
        }
    }

    /// Finds a resource by any of its names: `deploy`, `deployment`, `deployments`, `deployments.apps`.
    private static func resource(_ type: String, _ schema: SchemaTable) -> ResourceSchema? {
        let served = schema.served.filter { $0.verbs.contains("create") && $0.resource.group != "events.k8s.io" }
        return served.first { $0.plural == type || $0.singular == type || $0.shortNames.contains(type) }
            ?? served.first { $0.resource.groupResource == type || "\($0.singular).\($0.group)" == type }
    }

    /// Whether the user selected this object, by itself or through its namespace.
    package func contains(_ resource: GroupVersionResource, namespace: String, name: String) -> Bool {
        if namespaces.contains(resource == .namespaces ? name : namespace) { return true }
        return targets.contains { target in
            target.resource.resource == resource && (target.name ?? name) == name
                && (!target.resource.isNamespaced || namespace == self.namespace)
        }
    }
}
