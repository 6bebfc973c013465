// Finds the fields in which two versions of an object differ. It names paths and never values, which may be secret.
import API
import KVCore

package enum ObjectDifference {
    /// A null equals an absent field.
    package static func paths(_ old: JSON?, _ new: JSON?, at path: String = "") -> [String] {
        switch (old ?? .null, new ?? .null) {
        case (let old, let new) where old == new: return []
        case (.object(let old), .object(let new)):
            return Set(old.keys + new.keys).sorted().flatMap {
                paths(old[$0], new[$0], at: path.isEmpty ? $0 : "\(path).\($0)")
            }
        case (.array(let old), .array(let new)) where old.count == new.count:
            return old.indices.flatMap { paths(old[$0], new[$0], at: "\(path)[\($0)]") }
        default: return [path]
        }
    }

    /// One line for each object that a master has created, changed or deleted, other than Events and Leases.
    package static func changes(from old: StoredObjects, to new: StoredObjects) throws -> [String] {
        var before: [Key: KeyValue] = [:]
        old.forEach { before[$0.key] = $0 }
        var lines: [String] = []
        func report(_ verb: String, _ entry: StoredObjects.Entry, _ detail: String = "") {
            if ![.events, .leases].contains(entry.resource) { lines.append("\(verb) \(entry.title)\(detail)") }
        }
        try new.forEach { record in
            guard let previous = before.removeValue(forKey: record.key) else {
                return report("create", try new.entry(record))
            }
            guard previous.modRevision != record.modRevision else { return }
            let entry: StoredObjects.Entry = try new.entry(record)
            let fields: [String] = paths(try old.entry(previous).object, entry.object).filter {
                $0 != "metadata.resourceVersion" && !$0.hasPrefix("metadata.managedFields")
            }
            if !fields.isEmpty { report("change", entry, ": \(fields.joined(separator: ", "))") }
        }
        for record in before.values { report("delete", try old.entry(record)) }
        return lines.sorted()
    }
}
