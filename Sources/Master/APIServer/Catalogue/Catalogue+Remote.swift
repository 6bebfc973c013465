// Lists the resources of aggregated API servers for the master's controllers, such as the garbage collector.
import API

extension Catalogue {
    /// Whether an aggregated API server stores the objects of a resource.
    package func isRemote(_ resource: GroupVersionResource) -> Bool {
        remote.contains { $0.group == resource.group && $0.version == resource.version }
    }

    /// The resources of the aggregated servers that answer.
    package var remoteResources: [ResourceSchema] {
        remote.filter(\.isCurrent).flatMap { version in
            // A row is an entry of the server's APIResourceList. `definition` is empty because this master has no
            // schema for the kind.
            version.resources.map { row, _ in
                ResourceSchema(
                    resource: GroupVersionResource(version.group, version.version, RemoteVersion.name(row)),
                    kind: GroupVersionKind(version.group, version.version, row["kind"]?.string ?? ""),
                    singular: row["singularName"]?.string ?? "", isNamespaced: row["namespaced"] == true,
                    verbs: (row["verbs"]?.elements ?? []).compactMap(\.string), definition: "")
            }
        }
    }

    /// `GROUP/VERSION` of aggregated servers that do not answer. They may have objects that this master cannot see.
    package var unavailableVersions: [String] {
        remote.filter { !$0.isCurrent }.map { "\($0.group)/\($0.version)" }
    }

    /// The names of the APIServices of `unavailableVersions`.
    package var unavailableServices: [String] { remote.filter { !$0.isCurrent }.map { "\($0.version).\($0.group)" } }
}
