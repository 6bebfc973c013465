// Finds the settings of a kubeadm cluster in a snapshot of its etcd: the mirror pods have the text of the manifests. No
// I/O.
import API
import KVCore
import Objects

extension MasterSettings {
    /// The settings of each control-plane machine that has all four mirror pods, in the order of their names.
    package static func saved(in objects: StoredObjects) throws -> [MasterSettings] {
        func find(_ resource: GroupVersionResource, _ name: String) throws -> JSON? {
            try objects.object(at: StoreKey.object(resource, namespace: "kube-system", name: name))
        }
        return try objects.names(of: .nodes).compactMap { node in
            let pods: [StaticPod] = try KubeadmComponent.allCases.compactMap { component in
                guard let pod = try find(.pods, "\(component.rawValue)-\(node)") else { return nil }
                return try StaticPod(component, pod: pod)
            }
            guard pods.count == KubeadmComponent.allCases.count,
                let server = pods.first(where: { $0.component == .apiServer })
            else { return nil }
            let authority: String = server.hostPath(server["client-ca-file"] ?? "") ?? ""
            var settings: MasterSettings = MasterSettings(pods, pki: String(authority.dropLast("/ca.crt".count)))
            try settings.read(
                configuration: try find(.configMaps, "kubeadm-config"), dns: try find(.services, "kube-dns"))
            return settings
        }
    }
}
