// Admission plugins that give the default class to PersistentVolumeClaims and Ingresses without one. If there are
// several defaults, the newest wins.
import API
import Kinds
import Objects

enum DefaultClass {
    /// The newest object that marks itself as the default.
    static func find(_ resource: GroupVersionResource, marks: [String], reader: any ObjectReader) -> JSON? {
        let all = reader.list(resource, namespace: nil).filter { object in
            marks.contains { object.annotations[$0] == "true" }
        }
        return all.min { left, right in
            let (first, second) = (created(left), created(right))
            return first == second ? left.name < right.name : first > second
        }
    }

    private static func created(_ object: JSON) -> String { object["metadata", "creationTimestamp"]?.string ?? "" }
}

struct DefaultStorageClass: AdmissionPlugin {
    /// The annotations that mark the default class. The beta name is deprecated but still honoured.
    private static let marks = ["storageclass.kubernetes.io", "storageclass.beta.kubernetes.io"].map {
        "\($0)/is-default-class"
    }

    func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard write.isCore("persistentvolumeclaims"), write.operation == .create,
            write.object["spec", "storageClassName"] == nil,
            write.object.annotations[ClaimWarnings.classAnnotation] == nil,
            let found = DefaultClass.find(.storageClasses, marks: Self.marks, reader: reader)
        else { return }
        write.object["spec", "storageClassName"] = .string(found.name)
    }
}

struct DefaultIngressClass: AdmissionPlugin {
    func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError) {
        let request = write.attributes
        guard request.group == "networking.k8s.io", request.resource == "ingresses", request.subresource.isEmpty,
            write.operation == .create, write.object["spec", "ingressClassName"] == nil,
            write.object.annotations["kubernetes.io/ingress.class"] == nil,
            let found = DefaultClass.find(
                .ingressClasses, marks: ["ingressclass.kubernetes.io/is-default-class"], reader: reader)
        else { return }
        write.object["spec", "ingressClassName"] = .string(found.name)
    }
}
