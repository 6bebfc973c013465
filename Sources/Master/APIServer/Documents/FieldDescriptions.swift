// The field descriptions that `kubectl explain` shows for fields common to all objects. Other fields of built-in kinds
// have no description; custom resources have those of their CRD.
import API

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
        default: return nil
        }
    }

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
