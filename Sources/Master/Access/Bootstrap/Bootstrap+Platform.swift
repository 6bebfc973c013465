// Creates a cluster's default platform objects: priority levels and FlowSchemas, the ServiceCIDR, and the default
// StorageClass.
import API
import Kinds

extension Bootstrap {
    package func platform() async throws(StatusError) {
        try await createMissing(FlowDefaults.levels, FlowDefaults.levelObjects)
        try await createMissing(FlowDefaults.schemas, FlowDefaults.schemaObjects)
        try await serviceRange()
    }

    private func serviceRange() async throws(StatusError) {
        let ranges = JSON.array(configuration.serviceRanges.map { .string($0) })
        let range: JSON = [
            "kind": "ServiceCIDR", "apiVersion": "networking.k8s.io/v1",
            "metadata": [
                "name": .string(ServiceCIDRKind.defaultName), "finalizers": ["networking.k8s.io/service-cidr-finalizer"]
            ],
            "spec": ["cidrs": ranges]
        ]
        try await createMissing(.serviceCIDRs, [range])
        var found = try await client.get(.serviceCIDRs, namespace: nil, name: ServiceCIDRKind.defaultName)
        if let present = found["spec", "cidrs"]?.elements, present.count == 1, ranges.elements.count == 2,
            present[0] == ranges[0]
        {
            // The cluster has become dual-stack, so add the second range.
            found["spec", "cidrs"] = ranges
            do { found = try await client.update(.serviceCIDRs, namespace: nil, name: found.name, found) } catch {
                if error.isConflict { return }
                throw error
            }
        }
        if found["status", "conditions"]?.elements.isEmpty == false { return }
        found["status"] = [
            "conditions": [
                [
                    "type": "Ready", "status": "True", "reason": "",
                    "message": "Kubernetes default Service CIDR is ready",
                    "lastTransitionTime": found["metadata", "creationTimestamp"] ?? .null
                ]
            ]
        ]
        do {
            _ = try await client.update(.serviceCIDRs, namespace: nil, name: found.name, subresource: "status", found)
        } catch { if !error.isConflict { throw error } }
    }

    /// Creates the default StorageClass, which uses directories on the nodes' disks. To use another default, an
    /// administrator removes its annotation. If it is deleted, the next leader recreates it.
    package func storageClass() async throws(StatusError) {
        let local: JSON = [
            "kind": "StorageClass", "apiVersion": "storage.k8s.io/v1",
            "metadata": [
                "name": "local", "annotations": ["storageclass.kubernetes.io/is-default-class": "true"]
            ],
            "provisioner": .string(LocalStorage.provisioner), "reclaimPolicy": "Delete",
            "volumeBindingMode": "WaitForFirstConsumer", "allowVolumeExpansion": true
        ]
        try await createMissing(.storageClasses, [local])
    }
}
