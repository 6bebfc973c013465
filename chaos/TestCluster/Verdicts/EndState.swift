// The objects of a cluster in a form that two rounds can share: without generated names, revisions, addresses and the
// order of lists. No I/O.
import API

package struct EndState: Sendable {
    /// The objects with one name, or with one `generateName`.
    struct Group: Sendable {
        var count: Int = 0
        /// The values at each path, such as `spec.containers.image`.
        var fields: [String: [String]] = [:]
    }

    /// Fields with these endings count steps or take what is free. They can agree in two rounds by chance.
    private static let incidental: [String] = [
        "resourceversion", "generation", "revision", "managedfields", "nodeport", Rival.annotation
    ]

    /// The objects of each resource.
    var objects: [GroupVersionResource: [JSON]]
    private let nodes: Set<String>

    package init(_ objects: [GroupVersionResource: [JSON]] = [:], nodes: Set<String> = []) {
        (self.objects, self.nodes) = (objects, nodes)
    }

    package var terminating: [(object: String, text: String)] {
        objects.flatMap { resource, objects in
            objects.filter(\.isBeingDeleted).map { object in
                let cause = object.finalizers.isEmpty ? "" : ", held by \(object.finalizers.joined(separator: ", "))"
                return ("\(resource.groupResource) \(Informer<JSON>.key(of: object))", "it stays Terminating" + cause)
            }
        }.sorted { $0.object < $1.object }
    }

    func groups(of resource: String) -> [String: Group] {
        guard let (kind, objects) = objects.first(where: { $0.key.groupResource == resource }) else { return [:] }
        var groups: [String: Group] = [:]
        for var object in objects {
            let name = object["metadata", "generateName"]?.string?.nonEmpty.map { $0 + "*" } ?? object.name
            let key = object.namespace.isEmpty ? name : "\(object.namespace)/\(name)"
            // The status of a built-in kind tells what the cluster has been through.
            if SchemaTable.standard.resource(kind) != nil { object["status"] = nil }
            groups[key, default: Group()].count += 1
            collect(object, at: [], into: &groups[key, default: Group()].fields)
        }
        return groups.mapValues { Group(count: $0.count, fields: $0.fields.mapValues { $0.sorted() }) }
    }

    private func collect(_ value: JSON, at path: [String], into fields: inout [String: [String]]) {
        if path.last == "conditions", let type = value["type"]?.string, let status = value["status"]?.string {
            collect(.string(status), at: path + [type], into: &fields)
        } else if let object = value.object {
            for member in object where !Self.incidental.contains(where: member.key.lowercased().hasSuffix) {
                collect(member.value, at: path + [member.key], into: &fields)
            }
        } else if let elements = value.array {
            for element in elements { collect(element, at: path, into: &fields) }
        } else if !value.isNull {
            fields[path.joined(separator: "."), default: []].append(text(of: value))
        }
    }

    private func text(of value: JSON) -> String {
        guard let text = value.string else { return value.text }
        if nodes.contains(text) { return "a node" }
        if IPAddress(text) != nil { return "an address" }
        return Timestamp.parse(text) != nil ? "a time" : value.text
    }
}
