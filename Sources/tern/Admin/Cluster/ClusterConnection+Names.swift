// Reads and writes the ConfigMap with the control-plane endpoint and the masters' extra certificate names.
import API
import APIClient
import Operations

extension ClusterConnection {
    func controlPlaneNames() async throws(StatusError) -> ControlPlaneNames {
        let stored: JSON? = try await client.find(.configMaps, namespace: "kube-system", name: ControlPlaneNames.object)
        return stored.map { ControlPlaneNames($0) } ?? ControlPlaneNames()
    }

    /// Stores the names in the ConfigMap. Every master then renews its serving certificate within seconds.
    func saveControlPlaneNames(_ names: ControlPlaneNames) async throws(StatusError) {
        let object = names.configMap
        do throws(StatusError) {
            _ = try await client.update(
                .configMaps, namespace: "kube-system", name: ControlPlaneNames.object, object)
        } catch {
            guard error.isNotFound else { throw error }
            _ = try await client.create(.configMaps, namespace: "kube-system", object)
        }
    }
}
