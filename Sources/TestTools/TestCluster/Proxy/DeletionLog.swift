// How often the tested user has deleted or evicted each object. An object with a `generateName` does not count: it is
// made to be replaced, and the end state shows how many there are. Storage counts under any name, because no end state
// shows its data. No I/O.
import API

package struct DeletionLog: Sendable {
    struct Name: Hashable, Sendable {
        let resource: String
        /// With the namespace.
        let name: String
    }

    private static let objectsMax: Int = 100_000
    /// An object that another client, such as the garbage collector, has deleted first has a count of 0.
    private(set) var counts: [Name: Int] = [:]
    /// The UIDs of the objects whose deletion does not count, or has been counted.
    private var settled: Set<String> = []
    /// The operator has been shown the past. It may then create what was there, and delete it when it has caught up.
    package var replaysPast: Bool = false

    /// `object` is the reply: the object, a list of objects, or a Status. For an eviction it is the pod.
    mutating func record(_ call: APICall, status: Int, object: JSON) {
        guard call.subresource == nil || call.isEviction, counts.count + settled.count < Self.objectsMax else { return }
        let resource = call.resource.groupResource
        let named = Name(resource: resource, name: call.qualifiedName)
        switch (call.isEviction ? .delete : call.verb, status) {
        case (.delete, 404): counts[named, default: 0] += 0
        case (.delete, 200..<300) where call.name == nil:
            for item in object["items"]?.elements ?? [] {
                count(item, as: Name(resource: resource, name: FieldReader.name(of: item)))
            }
        case (.delete, 200..<300): count(object, as: named)
        case (_, 201) where replaysPast || Self.isReplaceable(object): settled.insert(object.uid)
        default: break
        }
    }

    private mutating func count(_ object: JSON, as name: Name) {
        let uid = object.uid.nonEmpty ?? object["details", "uid"]?.string
        guard !Self.isReplaceable(object), uid.map({ settled.insert($0).inserted }) ?? true else { return }
        counts[name, default: 0] += 1
    }

    private static func isReplaceable(_ object: JSON) -> Bool {
        object["metadata", "generateName"]?.string?.nonEmpty != nil && object["spec", "accessModes"] == nil
    }
}
