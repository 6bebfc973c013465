// The admission plugin ServiceAccount. It sets a pod's account to `default` if none is named, and requires the account
// to exist. It mounts the token, the cluster's CA and the namespace as a projected volume, and copies the account's
// image pull secrets. It also enforces the account's list of mountable Secrets.
import API
import Access
import KVCore
import Objects

struct ServiceAccountAdmission: AdmissionPlugin {
    static let mountPath = "/var/run/secrets/kubernetes.io/serviceaccount"

    func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard write.isCore("pods"), write.operation == .create else { return }
        if write.object.annotations[ComponentPod.mirror] != nil { return try checkMirrorPod(write) }
        let name = Self.account(of: write.object)
        let account = try Self.account(name, write, reader)
        write.object["spec", "serviceAccountName"] = .string(name)
        write.object["spec", "serviceAccount"] = .string(name)
        if Self.shouldMountToken(write.object, account) { Self.mountToken(&write.object) }
        if (write.object["spec", "imagePullSecrets"]?.elements ?? []).isEmpty,
            let secrets = account["imagePullSecrets"], !secrets.elements.isEmpty
        {
            write.object["spec", "imagePullSecrets"] = secrets
        }
    }

    /// Checks the pod's ServiceAccount and mountable Secrets again, because webhooks and policies may have changed the
    /// pod since `admit`.
    func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        let (attributes, pod) = (write.attributes, write.object)
        guard attributes.group.isEmpty, attributes.resource == "pods" else { return }
        let isEphemeral = write.operation == .update && attributes.subresource == "ephemeralcontainers"
        guard isEphemeral || (write.operation == .create && attributes.subresource.isEmpty) else { return }
        if !isEphemeral, pod.annotations[ComponentPod.mirror] != nil { return try checkMirrorPod(write) }
        let name = pod["spec", "serviceAccountName"]?.string ?? ""
        if name.isEmpty {
            throw write.forbidden("no service account specified for pod \(attributes.namespace)/\(pod.name)")
        }
        guard let mountable = MountableSecrets(try Self.account(name, write, reader)) else { return }
        let refusal = isEphemeral ? mountable.refusalOfEphemeral(pod) : mountable.refusal(pod)
        if let refusal { throw write.forbidden(refusal) }
    }

    private static func account(
        _ name: String, _ write: WriteRequest, _ reader: any ObjectReader
    ) throws(StatusError) -> JSON {
        let namespace = write.attributes.namespace
        if let found = reader.get(.serviceAccounts, namespace: namespace, name: name) { return found }
        throw write.forbidden(
            "error looking up service account \(namespace)/\(name): serviceaccount \(Go.quote(name)) not found")
    }

    private static func account(of pod: JSON) -> String {
        let name = pod["spec", "serviceAccountName"]?.string ?? pod["spec", "serviceAccount"]?.string ?? ""
        return name.isEmpty ? "default" : name
    }

    /// Returns the storage key of the `default` ServiceAccount if a new pod needs it and it does not exist yet. The
    /// write can wait for it, because a controller creates it right after the namespace.
    static func awaited(_ write: WriteRequest, reader: any ObjectReader) -> Key? {
        let namespace = write.attributes.namespace
        guard write.isCore("pods"), write.operation == .create, write.object.annotations[ComponentPod.mirror] == nil,
            account(of: write.object) == "default",
            reader.get(.serviceAccounts, namespace: namespace, name: "default") == nil,
            reader.get(.namespaces, namespace: nil, name: namespace)?.isBeingDeleted != true
        else { return nil }
        return StoreKey.object(.serviceAccounts, namespace: namespace, name: "default")
    }

    private func checkMirrorPod(_ write: WriteRequest) throws(StatusError) {
        if !(write.object["spec", "serviceAccountName"]?.string ?? "").isEmpty {
            throw write.forbidden("a mirror pod may not reference service accounts")
        }
        let references = PodReferences(write.object)
        if !references.secrets.isEmpty { throw write.forbidden("a mirror pod may not reference secrets") }
        let sources = (write.object["spec", "volumes"]?.elements ?? []).flatMap {
            $0["projected", "sources"]?.elements ?? []
        }
        if sources.contains(where: { $0["serviceAccountToken"] != nil }) {
            throw write.forbidden("a mirror pod may not use ServiceAccountToken volume projections")
        }
    }

    private static func shouldMountToken(_ pod: JSON, _ account: JSON) -> Bool {
        pod["spec", "automountServiceAccountToken"]?.bool ?? account["automountServiceAccountToken"]?.bool ?? true
    }

    private static func mountToken(_ pod: inout JSON) {
        var volumes = pod["spec", "volumes"]?.elements ?? []
        let existing = volumes.first {
            ($0["name"]?.string ?? "").hasPrefix("kube-api-access-") && $0["projected"] != nil
        }
        // The random-looking suffix derives from the pod's UID, so it stays the same when the write is planned again.
        let name = existing?["name"]?.string ?? Identity.name(from: "kube-api-access-", for: pod.uid)
        var hasAddedMount = false
        for member in ["initContainers", "containers"] {
            guard var containers = pod["spec", member]?.array else { continue }
            for i in containers.indices {
                var mounts = containers[i]["volumeMounts"]?.elements ?? []
                if mounts.contains(where: { $0["mountPath"]?.string == mountPath }) { continue }
                mounts.append(["name": .string(name), "readOnly": true, "mountPath": .string(mountPath)])
                containers[i]["volumeMounts"] = .array(mounts)
                hasAddedMount = true
            }
            pod["spec", member] = .array(containers)
        }
        guard hasAddedMount, existing == nil else { return }
        volumes.append(tokenVolume(name))
        pod["spec", "volumes"] = .array(volumes)
    }

    /// The projected volume with the token, the CA and the namespace, as in upstream.
    private static func tokenVolume(_ name: String) -> JSON {
        [
            "name": .string(name),
            "projected": [
                "sources": [
                    ["serviceAccountToken": ["expirationSeconds": .int(TokenIssuer.kubeletSeconds), "path": "token"]],
                    ["configMap": ["name": "kube-root-ca.crt", "items": [["key": "ca.crt", "path": "ca.crt"]]]],
                    [
                        "downwardAPI": [
                            "items": [
                                [
                                    "path": "namespace",
                                    "fieldRef": ["apiVersion": "v1", "fieldPath": "metadata.namespace"]
                                ]
                            ]
                        ]
                    ]
                ],
                "defaultMode": 0o644
            ]
        ]
    }
}
