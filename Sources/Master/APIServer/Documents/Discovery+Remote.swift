// Adds the groups of aggregated API servers to the discovery documents: sorts them among the built-in groups, and
// converts their legacy resource lists.
import API
import Objects
import Access

extension Discovery {
    /// Adds the groups of aggregated API servers, and sorts all groups: built-in ones first, the others by the
    /// priorities of their APIServices. The order matters, because a client that knows only a resource's name takes the
    /// first group that has it.
    static func ordered(_ groups: [Group], _ served: [ResourceSchema], _ remote: [RemoteVersion]) -> [Group] {
        if remote.isEmpty { return groups }
        let builtIn = Set(served.filter { $0.custom == nil }.map(\.group))
        var all = groups
        for other in remote.sorted(by: {
            ($0.versionPriority, VersionOrder.rank($0.version)) > ($1.versionPriority, VersionOrder.rank($1.version))
        }) {
            if let at = all.firstIndex(where: { $0.name == other.group }) {
                if !all[at].versions.contains(other.version) { all[at].versions.append(other.version) }
            } else {
                all.append(Group(name: other.group, versions: [other.version]))
            }
        }
        func priority(_ group: Group) -> Int64 {
            if builtIn.contains(group.name) { return .max }
            let given = remote.filter { $0.group == group.name }.map(\.groupPriority).max()
            return given ?? LocalAPIServices.customPriority.group
        }
        let ranked = all.enumerated().map { (priority($1), $0, $1) }
        return ranked.sorted { ($0.0, $1.1) > ($1.0, $0.1) }.map(\.2)
    }

    /// Converts an aggregated server's resource list to an entry of the aggregated discovery document.
    static func version(_ remote: RemoteVersion) -> JSON {
        let resources = remote.resources.map { row, subresources -> JSON in
            var tree = resource(row, remote)
            tree["resource"] = row["name"]
            tree["scope"] = row["namespaced"] == true ? "Namespaced" : "Cluster"
            tree["singularResource"] = row["singularName"] ?? ""
            for member in ["shortNames", "categories"] where row[member]?.elements.isEmpty == false {
                tree[member] = row[member]
            }
            if subresources.isEmpty { return tree }
            tree["subresources"] = .array(
                subresources.map { row in
                    var tree = resource(row, remote)
                    tree["subresource"] = .string(String(RemoteVersion.name(row).drop { $0 != "/" }.dropFirst()))
                    return tree
                })
            return tree
        }
        return [
            "version": .string(remote.version), "resources": .array(resources),
            "freshness": remote.isCurrent ? "Current" : "Stale"
        ]
    }

    private static func resource(_ row: JSON, _ remote: RemoteVersion) -> JSON {
        let group = row["group"]?.string ?? ""
        let version = row["version"]?.string ?? ""
        let kind: JSON = [
            "group": .string(version.isEmpty ? remote.group : group),
            "version": .string(version.isEmpty ? remote.version : version), "kind": row["kind"] ?? ""
        ]
        return ["responseKind": kind, "verbs": row["verbs"] ?? []]
    }
}
