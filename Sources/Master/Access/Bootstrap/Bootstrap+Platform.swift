// Creates a cluster's default platform objects: priority levels and FlowSchemas, the ServiceCIDR, and the default
// StorageClass.
import API
import Kinds

extension Bootstrap {
    package func ensurePlatformObjects() async throws(StatusError) {
        try await createMissing(FlowDefaults.levels, FlowDefaults.levelObjects)
        try await createMissing(FlowDefaults.schemas, FlowDefaults.schemaObjects)
        try await ensureServiceCIDR()
    }

    /// Creates the default ServiceCIDR and marks it ready. A conflict with another writer is ignored.
    private func ensureServiceCIDR() async throws(StatusError) {
        let ranges = JSON.array(configuration.serviceRanges.map { .string($0) })
        let serviceCIDR: JSON = [
            "kind": "ServiceCIDR", "apiVersion": "networking.k8s.io/v1",
            "metadata": [
                "name": .string(ServiceCIDRKind.defaultName), "finalizers": ["networking.k8s.io/service-cidr-finalizer"]
            ],
            "spec": ["cidrs": ranges]
        ]
        try await createMissing(.serviceCIDRs, [serviceCIDR])
        var stored = try await client.get(.serviceCIDRs, namespace: nil, name: ServiceCIDRKind.defaultName)
        if let storedRanges = stored["spec", "cidrs"]?.elements, storedRanges.count == 1, ranges.elements.count == 2,
            storedRanges[0] == ranges[0]
        {
            // The cluster has become dual-stack, so add the second range.
            stored["spec", "cidrs"] = ranges
            do { stored = try await client.update(.serviceCIDRs, namespace: nil, name: stored.name, stored) } catch {
                if error.isConflict { return }
                throw error
            }
        }
        if stored["status", "conditions"]?.elements.isEmpty == false { return }
        stored["status"] = [
            "conditions": [
                [
                    "type": "Ready", "status": "True", "reason": "",
                    "message": "Kubernetes default Service CIDR is ready",
                    "lastTransitionTime": stored["metadata", "creationTimestamp"] ?? .null
                ]
            ]
        ]
        do {
            _ = try await client.update(.serviceCIDRs, namespace: nil, name: stored.name, subresource: "status", stored)
        } catch { if !error.isConflict { throw error } }
    }

    /// Creates the default StorageClass, which uses directories on the nodes' disks. To use another default, an
    /// administrator removes its annotation. If it is deleted, it returns, as the default only if there is no
    /// other.
    package func ensureDefaultStorageClass() async throws(StatusError) {
        let annotation: String = "storageclass.kubernetes.io/is-default-class"
        let classes: [JSON] = try await client.list(.storageClasses, namespace: nil, ListOptions()).items
        let isDefault: Bool = !classes.contains { $0.annotations[annotation] == "true" }
        let local: JSON = [
            "kind": "StorageClass", "apiVersion": "storage.k8s.io/v1",
            "metadata": [
                "name": "local", "annotations": [annotation: .string("\(isDefault)")]
            ],
            "provisioner": .string(LocalStorage.provisioner), "reclaimPolicy": "Delete",
            "volumeBindingMode": "WaitForFirstConsumer", "allowVolumeExpansion": true
        ]
        try await createMissing(.storageClasses, [local])
    }
}
