// Turns an object into a form that two rounds can share: without counters, addresses, times and the order of lists.
// No I/O.
import API

/// The values at each path of an object, such as `spec.containers.image`.
typealias FieldValues = [String: [String]]

struct FieldReader: Sendable {
    /// Numbers whose names have these endings count steps or take what is free. Two rounds can agree on them by chance.
    private static let counters: [String] = ["resourceversion", "generation", "revision", "nodeport"]
    private static let bookkeeping: Set<String> = ["managedFields", Rival.annotation, ElectionLock.annotation]
    /// Stands for any time.
    static let time: String = "a time"
    private static let shownCharactersMax: Int = 120
    let nodes: Set<String>
    var masks: Bool = true
    /// In seconds since 1970.
    var now: Double = Timestamp.nowSeconds()

    /// `default/web`, or `default/web-*` for all objects with that `generateName`.
    static func name(of object: JSON) -> String {
        let name = object["metadata", "generateName"]?.string?.nonEmpty.map { $0 + "*" } ?? object.name
        return object.namespace.isEmpty ? name : "\(object.namespace)/\(name)"
    }

    /// Says how a field differs from that of a round without faults. It never shows the value of a Secret.
    static func difference(_ path: String, _ found: [String], _ usual: [String], in resource: String) -> String {
        if resource == "secrets" { return "\(path) is not as without faults" }
        return "\(path) is \(shown(found)), and without faults \(shown(usual))"
    }

    static func shown(_ values: [String]) -> String {
        values.isEmpty ? "absent" : String(values.joined(separator: ", ").prefix(shownCharactersMax))
    }

    /// The fields of some objects of one resource together.
    func fields(of objects: [JSON], in resource: GroupVersionResource) -> FieldValues {
        var fields: FieldValues = [:]
        for var object in objects {
            // The status of a built-in kind tells what the cluster has been through.
            if SchemaTable.standard.resource(resource) != nil { object["status"] = nil }
            collect(object, at: [], into: &fields)
        }
        return fields.mapValues { $0.sorted() }
    }

    /// The true values at each path whose times, addresses, nodes or counters `fields` hides.
    func masked(among fields: FieldValues, of object: JSON, in resource: GroupVersionResource) -> FieldValues {
        FieldReader(nodes: nodes, masks: false).fields(of: [object], in: resource).filter { fields[$0] != $1 }
    }

    private func collect(_ value: JSON, at path: [String], into fields: inout FieldValues) {
        if path.last == "conditions", let type = value["type"]?.string, let status = value["status"]?.string {
            collect(.string(status), at: path + [type], into: &fields)
        } else if let object = value.object, !Self.meansSomething(empty: object, at: path) {
            for member in object where !isIncidental(member, at: path) {
                collect(member.value, at: path + [member.key], into: &fields)
            }
        } else if let elements = value.array {
            for element in elements { collect(element, at: path, into: &fields) }
        } else if !value.isNull {
            fields[path.joined(separator: "."), default: []].append(text(of: value))
        }
    }

    private func isIncidental(_ member: JSONObject.Member, at path: [String]) -> Bool {
        let isNumber: Bool = member.value.int != nil || member.value.string?.allSatisfy(\.isNumber) == true
        return Self.bookkeeping.contains(member.key)
            || (isNumber && (masks || path.first == "metadata")
                && Self.counters.contains(where: member.key.lowercased().hasSuffix))
    }

    /// An empty rule or selector allows everything. In the metadata or the status, it is a remainder of past entries.
    private static func meansSomething(empty object: JSONObject, at path: [String]) -> Bool {
        object.isEmpty && !path.isEmpty && !path.contains("metadata") && path[0] != "status"
    }

    /// Whether a number is a time within a day of now, in seconds, milliseconds, microseconds or nanoseconds.
    private func isNearNow(_ number: Double?) -> Bool {
        guard let number else { return false }
        return [1, 1e3, 1e6, 1e9].contains { (unit: Double) in abs(number / unit - now) < 86_400 }
    }

    private func text(of value: JSON) -> String {
        if masks, isNearNow(value.double ?? value.string.flatMap { Double($0) }) { return Self.time }
        guard masks, let text = value.string else { return value.text }
        if nodes.contains(text) { return "a node" }
        if IPAddress(text) != nil { return "an address" }
        return Timestamp.parse(text) != nil ? Self.time : value.text
    }
}
