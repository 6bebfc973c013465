// The objects of a cluster at the end of a round, grouped so that two rounds can be compared. No I/O.
import API

package struct EndState: Sendable {
    /// The objects with one name, or with one `generateName`.
    struct Group: Sendable {
        var count: Int = 0
        var fields: FieldValues = [:]
    }

    /// The objects of each resource.
    var objects: [GroupVersionResource: [JSON]]
    private let reader: FieldReader

    package init(_ objects: [GroupVersionResource: [JSON]] = [:], nodes: Set<String> = []) {
        (self.objects, reader) = (objects, FieldReader(nodes: nodes))
    }

    package var terminating: [Breach] {
        objects.flatMap { resource, objects in
            objects.filter(\.isBeingDeleted).map { object in
                let cause = object.finalizers.isEmpty ? "" : ", held by \(object.finalizers.joined(separator: ", "))"
                return Breach(
                    object: "\(resource.groupResource) \(Informer<JSON>.key(of: object))",
                    text: "it stays Terminating" + cause, remedy: resource.groupResource)
            }
        }.sorted { $0.object < $1.object }
    }

    func groups(of resource: String) -> [String: Group] {
        guard let (kind, objects) = objects.first(where: { $0.key.groupResource == resource }) else { return [:] }
        return Dictionary(grouping: objects, by: FieldReader.name).mapValues {
            Group(count: $0.count, fields: reader.fields(of: $0, in: kind))
        }
    }
}
