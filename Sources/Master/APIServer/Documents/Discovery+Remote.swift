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
        let builtIn = Set(served.filter { $0.custom == nil }.map(\.group))
        var merged = groups
        for remoteVersion in remote.sorted(by: {
            ($0.versionPriority, VersionOrder.rank($0.version)) > ($1.versionPriority, VersionOrder.rank($1.version))
        }) {
            if let index = merged.firstIndex(where: { $0.name == remoteVersion.group }) {
                if !merged[index].versions.contains(remoteVersion.version) {
                    merged[index].versions.append(remoteVersion.version)
                }
            } else {
                merged.append(Group(name: remoteVersion.group, versions: [remoteVersion.version]))
            }
        }
        func priority(_ group: Group) -> Int64 {
            if builtIn.contains(group.name) { return .max }
            let highest = remote.filter { $0.group == group.name }.map(\.groupPriority).max()
            return highest ?? LocalAPIServices.customPriority.group
        }
        let ranked = merged.enumerated().map {
            (priority: priority($0.element), position: $0.offset, group: $0.element)
        }
        // Highest priority first, and equal priorities by name. The built-in groups come in the order of theirs.
        return ranked.sorted { left, right in
            if left.priority != right.priority { return left.priority > right.priority }
            return left.priority == .max ? left.position < right.position : left.group.name < right.group.name
        }.map { $0.group }
    }

    /// Converts an aggregated server's resource list to an entry of the aggregated discovery document.
    /// Each `row` is an entry of that APIResourceList; a subresource's is named like `pods/status`.
    static func versionEntry(_ remote: RemoteVersion) -> JSON {
        let resources = remote.resources.map { row, subresources -> JSON in
            var json = kindAndVerbs(row, remote)
            json["resource"] = row["name"]
            json["scope"] = row["namespaced"] == true ? "Namespaced" : "Cluster"
            json["singularResource"] = row["singularName"] ?? ""
            for member in ["shortNames", "categories"] where row[member]?.elements.isEmpty == false {
                json[member] = row[member]
            }
            if subresources.isEmpty { return json }
            json["subresources"] = .array(
                subresources.map { row in
                    var json = kindAndVerbs(row, remote)
                    json["subresource"] = .string(String(RemoteVersion.name(row).drop { $0 != "/" }.dropFirst()))
                    return json
                })
            return json
        }
        return [
            "version": .string(remote.version), "resources": .array(resources),
            "freshness": remote.isCurrent ? "Current" : "Stale"
        ]
    }

    /// The fields that the entries of a resource and of a subresource have in common.
    private static func kindAndVerbs(_ row: JSON, _ remote: RemoteVersion) -> JSON {
        let group = row["group"]?.string ?? ""
        let version = row["version"]?.string ?? ""
        // A row names a group and a version only if its kind is in another one than the list.
        let kind: JSON = [
            "group": .string(version.isEmpty ? remote.group : group),
            "version": .string(version.isEmpty ? remote.version : version), "kind": row["kind"] ?? ""
        ]
        return ["responseKind": kind, "verbs": row["verbs"] ?? []]
    }
}
