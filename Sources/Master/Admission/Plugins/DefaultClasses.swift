// Admission plugins that give the default class to PersistentVolumeClaims and Ingresses without one. If there are
// several defaults, the newest wins.
import API
import Kinds
import Objects

enum DefaultClass {
    /// The newest object that marks itself as the default.
    static func find(_ resource: GroupVersionResource, annotationKeys: [String], reader: any ObjectReader) -> JSON? {
        let defaults = reader.list(resource, namespace: nil).filter { object in
            annotationKeys.contains { object.annotations[$0] == "true" }
        }
        return defaults.min { left, right in
            let (leftCreated, rightCreated) = (creationTime(left), creationTime(right))
            return leftCreated == rightCreated ? left.name < right.name : leftCreated > rightCreated
        }
    }

    private static func creationTime(_ object: JSON) -> String { object["metadata", "creationTimestamp"]?.string ?? "" }
}

struct DefaultStorageClass: AdmissionPlugin {
    /// The annotations that mark the default class. The beta name is deprecated but still honoured.
    private static let annotationKeys = ["storageclass.kubernetes.io", "storageclass.beta.kubernetes.io"].map {
        "\($0)/is-default-class"
    }

    func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard write.isCore("persistentvolumeclaims"), write.operation == .create,
            write.object["spec", "storageClassName"] == nil,
            write.object.annotations[ClaimWarnings.classAnnotation] == nil,
            let defaultClass = DefaultClass.find(.storageClasses, annotationKeys: Self.annotationKeys, reader: reader)
        else { return }
        write.object["spec", "storageClassName"] = .string(defaultClass.name)
    }
}

struct DefaultIngressClass: AdmissionPlugin {
    func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError) {
        let request = write.attributes
        guard request.group == "networking.k8s.io", request.resource == "ingresses", request.subresource.isEmpty,
            write.operation == .create, write.object["spec", "ingressClassName"] == nil,
            write.object.annotations["kubernetes.io/ingress.class"] == nil,
            let defaultClass = DefaultClass.find(
                .ingressClasses, annotationKeys: ["ingressclass.kubernetes.io/is-default-class"], reader: reader)
        else { return }
        write.object["spec", "ingressClassName"] = .string(defaultClass.name)
    }
}
