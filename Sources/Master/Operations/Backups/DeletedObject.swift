// Prepares a deleted object for `tern undelete`: strips the fields that the API server and controllers wrote, and
// references to objects that no longer exist. No I/O.
import API
import LocalVolumes

package struct DeletedObject: Hashable, Sendable {
    package var resource: GroupVersionResource
    /// The object, including its kind and apiVersion.
    package var tree: JSON

    package init(resource: GroupVersionResource, tree: JSON) {
        self.resource = resource
        self.tree = tree
    }

    /// The object's key, such as `deployments.apps/shop/web`.
    package var key: String { Self.key(resource, tree.namespace, tree.name) }
    package static func key(_ resource: GroupVersionResource, _ namespace: String, _ name: String) -> String {
        resource.groupResource + "/" + (namespace.isEmpty ? "" : "\(namespace)/") + name
    }

    private static let serverSetMetadata = [
        "uid", "resourceVersion", "generation", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds",
        "managedFields", "selfLink", "generateName", "ownerReferences"
    ]
    private static let finishedJobConditions: Set<String> = ["Complete", "Failed"]
    private static let finishedPodPhases: Set<String> = ["Succeeded", "Failed"]
    private static let deletionFinalizers: Set<String> = ["foregroundDeletion", "orphan"]

    /// The object to create; the caller sets its owners.
    package var objectToCreate: JSON {
        var object = tree
        object["status"] = nil
        for member in Self.serverSetMetadata { object["metadata", member] = nil }
        let finalizers = tree.finalizers.filter { !Self.deletionFinalizers.contains($0) }
        object["metadata", "finalizers"] = nil
        if !finalizers.isEmpty { object["metadata", "finalizers"] = .array(finalizers.map { JSON.string($0) }) }
        switch resource.resource {
        case "namespaces": object["spec"] = nil
        case "pods": for member in ["nodeName", "ephemeralContainers"] { object["spec", member] = nil }
        case "secrets": Self.clearToken(&object)
        case "jobs": Self.clearJobSelector(&object)
        case "persistentvolumeclaims": Self.clearVolumeBinding(&object)
        case "persistentvolumes": VolumeReturn.reserve(&object)
        default: break
        }
        return object
    }

    /// Removes the token from a service account token Secret, so that the controller writes a new one. The old token is
    /// invalid, because a restored ServiceAccount has a new UID.
    private static func clearToken(_ object: inout JSON) {
        guard object["type"]?.string == "kubernetes.io/service-account-token" else { return }
        object["data"] = nil
        object["metadata", "annotations", "kubernetes.io/service-account.uid"] = nil
    }

    /// Removes the selector and labels with the job's uid; the API server writes new ones.
    private static func clearJobSelector(_ object: inout JSON) {
        guard object["spec", "manualSelector"]?.bool != true else { return }
        object["spec", "selector"] = nil
        for label in ["controller-uid", "job-name"] {
            object["spec", "template", "metadata", "labels", label] = nil
            object["spec", "template", "metadata", "labels", "batch.kubernetes.io/\(label)"] = nil
        }
    }

    /// Unbinds a PersistentVolumeClaim. It still names its volume, so it is bound to that one or to none.
    private static func clearVolumeBinding(_ object: inout JSON) {
        object["metadata", "annotations", LocalStorage.selectedNode] = nil
        for name in ["bind-completed", "bound-by-controller"] {
            object["metadata", "annotations", "pv.kubernetes.io/\(name)"] = nil
        }
    }

    /// A claim that had a volume. Its controller would replace it with an empty one, so it returns before its owners.
    package var holdsData: Bool { resource == .persistentVolumeClaims && tree["spec", "volumeName"]?.string != nil }

    /// The reason why the object is not restored; nil if it is restored.
    var skipReason: String? {
        switch resource.resource {
        case "events", "leases", "certificatesigningrequests": return "short-lived"
        case "configmaps" where tree.name == "kube-root-ca.crt": return "recreated automatically"
        case "secrets" where tree["type"]?.string == "bootstrap.kubernetes.io/token": return "short-lived"
        case "pods" where Self.finishedPodPhases.contains(tree["status", "phase"]?.string ?? ""):
            return "it had finished"
        case "persistentvolumeclaims" where KeptVolume.isEphemeral(tree): return "it ends with its pod"
        case "jobs":
            for condition in tree["status", "conditions"]?.elements ?? [] where condition["status"]?.string == "True" {
                if Self.finishedJobConditions.contains(condition["type"]?.string ?? "") { return "it had finished" }
            }
            return nil
        default: return nil
        }
    }

    /// The order of creation: an object comes after those that it needs.
    var creationOrder: Int {
        switch resource.resource {
        case "namespaces": 0
        case "customresourcedefinitions", "priorityclasses", "storageclasses", "persistentvolumes", "clusterroles": 1
        case "persistentvolumeclaims": 2
        case "serviceaccounts", "roles", "resourcequotas", "limitranges": 3
        case "secrets", "configmaps", "services", "rolebindings", "clusterrolebindings": 4
        case "endpoints", "endpointslices", "networkpolicies", "poddisruptionbudgets": 5
        case "pods": 7
        default: 6
        }
    }
}
