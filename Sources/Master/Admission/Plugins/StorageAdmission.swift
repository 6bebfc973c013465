// Admission plugins for storage. StorageObjectInUseProtection adds the finalizers that keep volumes and claims while
// they are in use. PersistentVolumeClaimResize lets a claim grow only if its class allows expansion.
import API
import Kinds
import Objects

struct StorageProtection: AdmissionPlugin {
    private static let finalizers = [
        "persistentvolumes": "kubernetes.io/pv-protection", "persistentvolumeclaims": "kubernetes.io/pvc-protection",
        "volumeattributesclasses": "kubernetes.io/vac-protection"
    ]

    func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError) {
        let request = write.attributes
        guard write.operation == .create, request.subresource.isEmpty,
            ["", "storage.k8s.io"].contains(request.group), let finalizer = Self.finalizers[request.resource]
        else { return }
        let existing = write.object.finalizers
        if existing.contains(finalizer) { return }
        write.object["metadata", "finalizers"] = .array((existing + [finalizer]).map { .string($0) })
    }
}

struct ClaimResize: AdmissionPlugin {
    func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard write.isCore("persistentvolumeclaims"), write.operation == .update, let old = write.old,
            let newSize = Quantity(write.object["spec", "resources", "requests", "storage"]),
            let oldSize = Quantity(old["spec", "resources", "requests", "storage"]), newSize > oldSize
        else { return }
        guard old["status", "phase"] == "Bound" else {
            throw write.forbidden("Only bound persistent volume claims can be expanded")
        }
        let name = old.annotations[ClaimWarnings.classAnnotation] ?? old["spec", "storageClassName"]?.string ?? ""
        let storageClass = name.isEmpty ? nil : reader.get(.storageClasses, namespace: nil, name: name)
        if storageClass?["allowVolumeExpansion"] == true { return }
        throw write.forbidden(
            "only dynamically provisioned pvc can be resized and the storageclass that provisions the pvc must support "
                + "resize")
    }
}
