// Prepares a deleted object for `tern undelete`: strips the fields that the API server and controllers wrote, and
// references to objects that no longer exist. No I/O.
import API

package struct PastObject: Hashable, Sendable {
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

    private static let written = [
        "uid", "resourceVersion", "generation", "creationTimestamp", "deletionTimestamp", "deletionGracePeriodSeconds",
        "managedFields", "selfLink", "generateName", "ownerReferences"
    ]
    private static let jobEnds: Set<String> = ["Complete", "Failed"]
    private static let podEnds: Set<String> = ["Succeeded", "Failed"]
    private static let deletionFinalizers: Set<String> = ["foregroundDeletion", "orphan"]

    /// The object to create; the caller sets its owners.
    package var fresh: JSON {
        var object = tree
        object["status"] = nil
        for member in Self.written { object["metadata", member] = nil }
        let finalizers = tree.finalizers.filter { !Self.deletionFinalizers.contains($0) }
        object["metadata", "finalizers"] = nil
        if !finalizers.isEmpty { object["metadata", "finalizers"] = .array(finalizers.map { JSON.string($0) }) }
        switch resource.resource {
        case "namespaces": object["spec"] = nil
        case "pods": object["spec", "nodeName"] = nil
        case "secrets": Self.forgetToken(&object)
        case "jobs": Self.forgetJob(&object)
        case "persistentvolumeclaims": Self.forgetVolume(&object)
        case "persistentvolumes":
            for member in ["uid", "resourceVersion"] { object["spec", "claimRef", member] = nil }
        default: break
        }
        return object
    }

    /// Removes the token from a service account token Secret, so that the controller writes a new one. The old token is
    /// invalid, because a restored ServiceAccount has a new UID.
    private static func forgetToken(_ object: inout JSON) {
        guard object["type"]?.string == "kubernetes.io/service-account-token" else { return }
        object["data"] = nil
        object["metadata", "annotations", "kubernetes.io/service-account.uid"] = nil
    }

    /// Removes the selector and labels with the job's uid; the API server writes new ones.
    private static func forgetJob(_ object: inout JSON) {
        guard object["spec", "manualSelector"]?.bool != true else { return }
        object["spec", "selector"] = nil
        for label in ["controller-uid", "job-name"] {
            object["spec", "template", "metadata", "labels", label] = nil
            object["spec", "template", "metadata", "labels", "batch.kubernetes.io/\(label)"] = nil
        }
    }

    private static func forgetVolume(_ object: inout JSON) {
        object["spec", "volumeName"] = nil
        for name in ["bind-completed", "bound-by-controller"] {
            object["metadata", "annotations", "pv.kubernetes.io/\(name)"] = nil
        }
    }

    /// The reason why the object is not restored; nil if it is restored.
    var reasonToLeave: String? {
        switch resource.resource {
        case "events", "leases", "certificatesigningrequests": return "short-lived"
        case "configmaps" where tree.name == "kube-root-ca.crt": return "made by itself"
        case "secrets" where tree["type"]?.string == "bootstrap.kubernetes.io/token": return "short-lived"
        case "pods" where Self.podEnds.contains(tree["status", "phase"]?.string ?? ""): return "it had ended"
        case "jobs":
            for condition in tree["status", "conditions"]?.elements ?? [] where condition["status"]?.string == "True" {
                if Self.jobEnds.contains(condition["type"]?.string ?? "") { return "it had ended" }
            }
            return nil
        default: return nil
        }
    }

    /// The order of creation: an object comes after those that it needs.
    var rank: Int {
        switch resource.resource {
        case "namespaces": 0
        case "customresourcedefinitions", "priorityclasses", "storageclasses", "persistentvolumes", "clusterroles": 1
        case "serviceaccounts", "roles", "resourcequotas", "limitranges": 2
        case "secrets", "configmaps", "persistentvolumeclaims", "services", "rolebindings", "clusterrolebindings": 3
        case "endpoints", "endpointslices", "networkpolicies", "poddisruptionbudgets": 4
        case "pods": 6
        default: 5
        }
    }
}
