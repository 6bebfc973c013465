// The descriptions that `kubectl explain` shows: here those common to all objects, and the others in
// `CDescriptions/descriptions.txt`. Custom resources have those of their CRD.
import API
import CDescriptions

enum FieldDescriptions {
    static let apiVersion = "APIVersion defines the version of the schema that this object follows."
    static let kind = "Kind names the type of this object. It cannot be changed."
    static let metadata = "Standard object's metadata: name, labels, owners and what the server records."

    static func description(_ definition: TypeSchema, _ field: String) -> String? {
        if definition.goName == "ObjectMeta" { return objectMeta[field] }
        switch field {
        case "apiVersion" where definition.field("metadata") != nil: return apiVersion
        case "kind" where definition.field("metadata") != nil: return kind
        case "metadata": return metadata
        default: return table[definition.name]?[field]
        }
    }

    /// The description of a type itself.
    static func description(_ definition: TypeSchema) -> String? { table[definition.name]?["."] }

    /// The sentences by type and field. The file's head has its format.
    private static let table: [String: [String: String]] = {
        var table: [String: [String: String]] = [:]
        var (prefix, types): (Substring, [String]) = ("", [])
        for line in String(cString: tern_descriptions()).split(byte: "\n") where !line.hasPrefix("#") {
            let parts: [Substring] = line.split(byte: ":", maxSplits: 1)
            let names: [Substring] = parts[0].split(byte: " ")
            if line.hasPrefix("io.k8s.") {
                prefix = line
            } else if parts.count == 1 {
                types = names.map { "\(prefix).\($0)" }
            } else {
                let sentence: String = String(parts[1].dropFirst())
                for type in types { for name in names { table[type, default: [:]][String(name)] = sentence } }
            }
        }
        return table
    }()

    private static let objectMeta = [
        "annotations": "Annotations hold text for tools and people. No selector finds objects by them.",
        "creationTimestamp": "CreationTimestamp is a timestamp that the server sets when it first stores the object.",
        "deletionGracePeriodSeconds": "Seconds that the object had left to end itself when its deletion was asked for.",
        "deletionTimestamp": "The time at which the grace of a requested deletion is over. Only the server sets it.",
        "finalizers": "The object stays until this list is empty; each controller removes its own entry.",
        "generateName": "A prefix from which the server makes a unique name when `name` is empty.",
        "generation": "Counts the changes of the desired state.",
        "labels": "Keys and values by which selectors find the object.",
        "managedFields": "Which manager owns which fields, for server-side apply.",
        "name": "The name, unique among objects of this kind in the namespace. It cannot be changed.",
        "namespace": "The namespace in which the object lives; empty for kinds of the whole cluster.",
        "ownerReferences": "The object is deleted when none of these owners exists any more.",
        "resourceVersion": "The version of the stored object. A write that names an older one is refused.",
        "uid": "Tells this object from earlier and later ones of the same name."
    ]
}
