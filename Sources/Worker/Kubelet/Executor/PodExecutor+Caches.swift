// Gives the caches of ConfigMaps, Secrets and Services a lifetime: an entry stays while a pod may need it to restart a
// container without the API, and no longer.
import API
import PodStorage
import Pods
import System

extension PodExecutor {
    /// Drops the cached objects that no unfinished pod uses. Call it on the kubelet's loop, so that no pod arrives
    /// meanwhile.
    func dropUnusedObjects(_ pods: borrowing NodePods) {
        var used: Set<ObjectName> = []
        var namespaces: Set<String> = []
        for uid in pods.uids {
            guard let life = pods.life(uid), !life.isFinished else { continue }
            let spec: PodSpec = life.spec
            namespaces.insert(spec.namespace)
            used.formUnion(spec.projectedObjects)
            used.formUnion(spec.containers.flatMap { Environment.references($0.json, namespace: spec.namespace) })
            for reference in life.pod["spec", "imagePullSecrets"]?.elements ?? [] {
                if let name = reference["name"]?.string { used.insert(ObjectName(.secret, spec.namespace, name)) }
            }
        }
        objects.keepOnly(used, now: Clock.steady())
        services.keepOnly(namespaces)
    }
}
