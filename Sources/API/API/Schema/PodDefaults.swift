// Defaults of a pod spec, both in pods and in the templates of workloads. Never changes a value that is set.

enum PodDefaults {
    static func spec(_ spec: inout JSON) {
        spec.fill("dnsPolicy", "ClusterFirst")
        spec.fill("restartPolicy", "Always")
        spec.fill("terminationGracePeriodSeconds", 30)
        spec.fill("schedulerName", "default-scheduler")
        if spec["securityContext"] == nil { spec["securityContext"] = .object([:]) }
        mirrorServiceAccount(&spec)
        spec.each("initContainers") { container(&$0) }
        spec.each("containers") { container(&$0) }
        spec.each("ephemeralContainers") { container(&$0) }
        spec.each("volumes") { volume(&$0) }
    }

    /// Makes `podIP` and the first entry of `podIPs` agree. If they differ, `podIP` wins, because older clients set
    /// only that.
    static func addresses(_ status: inout JSON) {
        let first = status["podIPs"]?[0]?["ip"]?.string
        if let address = status["podIP"]?.string, !address.isEmpty {
            if first != address { status["podIPs"] = [["ip": .string(address)]] }
        } else if let first {
            status["podIP"] = .string(first)
        }
    }

    /// Keeps `serviceAccountName` and its deprecated alias `serviceAccount` equal.
    private static func mirrorServiceAccount(_ spec: inout JSON) {
        let name = [spec["serviceAccountName"], spec["serviceAccount"]].compactMap(\.?.string).first { !$0.isEmpty }
        guard let name else { return }
        spec["serviceAccountName"] = .string(name)
        spec["serviceAccount"] = .string(name)
    }

    private static func container(_ container: inout JSON) {
        container.fill("imagePullPolicy", pullPolicy(of: container["image"]?.string ?? ""))
        container.fill("terminationMessagePath", "/dev/termination-log")
        container.fill("terminationMessagePolicy", "File")
        if container["resources"] == nil { container["resources"] = .object([:]) }
        container.each("ports") { $0.fill("protocol", "TCP") }
        container.each("env") { variable in variable.inside("valueFrom") { source in reference(&source) } }
        for name in ["livenessProbe", "readinessProbe", "startupProbe"] { container.inside(name) { probe(&$0) } }
        container.inside("lifecycle") { lifecycle in
            for name in ["postStart", "preStop"] { lifecycle.inside(name) { $0.inside("httpGet") { httpGet(&$0) } } }
        }
    }

    /// The default pull policy: `Always` if the image's tag is `latest`, explicitly or by default, and otherwise
    /// `IfNotPresent`.
    private static func pullPolicy(of image: String) -> JSON {
        ImageReference(image)?.effectiveTag == "latest" ? "Always" : "IfNotPresent"
    }

    private static func reference(_ source: inout JSON) {
        source.inside("fieldRef") { $0.fill("apiVersion", "v1") }
        source.inside("resourceFieldRef") { $0.fill("divisor", "0") }
        source.inside("fileKeyRef") { $0.fill("optional", false) }
    }

    private static func probe(_ probe: inout JSON) {
        for (name, value) in [
            ("timeoutSeconds", 1), ("periodSeconds", 10), ("successThreshold", 1), ("failureThreshold", 3)
        ] as [(String, JSON)] {
            if probe[name] == nil || probe[name] == 0 { probe[name] = value }
        }
        probe.inside("httpGet") { httpGet(&$0) }
        probe.inside("grpc") { $0.fill("service", "", evenEmpty: true) }
    }

    private static func httpGet(_ action: inout JSON) {
        action.fill("path", "/")
        action.fill("scheme", "HTTP")
    }

    /// Defaults each missing request to the limit.
    static func requests(_ container: inout JSON) {
        guard let limits = container["resources", "limits"]?.object, !limits.isEmpty else { return }
        container.inside("resources") { resources in
            resources.with("requests") { requests in
                for limit in limits { requests.fill(limit.key, limit.value) }
            }
        }
    }

    /// Defaults each `hostPort` to the `containerPort`, for a pod on the host's network.
    static func hostPorts(_ container: inout JSON) {
        container.each("ports") { port in
            if port["hostPort"] == nil || port["hostPort"] == 0 { port["hostPort"] = port["containerPort"] }
        }
    }
}

// Annotations.
extension PodDefaults {
    private static let obsolete = ["beta", "alpha"].flatMap { stage in
        ["init-containers", "init-container-statuses"].map { "pod.\(stage).kubernetes.io/\($0)" }
    }

    /// Removes the annotations that preceded `initContainers`. Old kubelets would prefer them to the field.
    static func dropObsolete(_ object: inout JSON) {
        guard let annotations = object["metadata", "annotations"], obsolete.contains(where: { annotations[$0] != nil })
        else { return }
        for name in obsolete { object["metadata", "annotations", name] = .none }
        if object["metadata", "annotations"]?.object?.isEmpty == true { object["metadata", "annotations"] = .none }
    }
}

// Volumes.
extension PodDefaults {
    private static func volume(_ volume: inout JSON) {
        // A volume with no member besides its name is an emptyDir. The default mode 420 below is octal 0644.
        if (volume.object?.count ?? 0) <= (volume["name"] == nil ? 0 : 1) { volume["emptyDir"] = .object([:]) }
        volume.inside("secret") { $0.fill("defaultMode", 420) }
        volume.inside("configMap") { $0.fill("defaultMode", 420) }
        volume.inside("downwardAPI") { source in
            source.fill("defaultMode", 420)
            source.each("items") { reference(&$0) }
        }
        volume.inside("projected") { projected(&$0) }
        volume.inside("image") { $0.fill("pullPolicy", pullPolicy(of: $0["reference"]?.string ?? "")) }
        sources(&volume)
        volume.inside("ephemeral") {
            $0.inside("volumeClaimTemplate") { claim in
                if claim["metadata"] == nil { claim["metadata"] = .object([:]) }
                claim.inside("spec") { $0.fill("volumeMode", "Filesystem", evenEmpty: true) }
            }
        }
    }

    /// Defaults the volume sources that pods and PersistentVolumes have in common.
    static func sources(_ volume: inout JSON) {
        volume.inside("hostPath") { $0.fill("type", "", evenEmpty: true) }
        volume.inside("iscsi") { $0.fill("iscsiInterface", "default") }
        volume.inside("rbd") { source in
            source.fill("pool", "rbd")
            source.fill("user", "admin")
            source.fill("keyring", "/etc/ceph/keyring")
        }
        volume.inside("scaleIO") { source in
            source.fill("storageMode", "ThinProvisioned")
            source.fill("fsType", "xfs")
        }
        volume.inside("azureDisk") { source in
            for (name, value) in [("cachingMode", "ReadWrite"), ("fsType", "ext4"), ("kind", "Shared")] {
                source.fill(name, .string(value), evenEmpty: true)
            }
            source.fill("readOnly", false)
        }
    }

    private static func projected(_ source: inout JSON) {
        source.fill("defaultMode", 420)
        source.each("sources") { entry in
            entry.inside("serviceAccountToken") { $0.fill("expirationSeconds", 3600) }
            entry.inside("downwardAPI") { $0.each("items") { reference(&$0) } }
        }
    }
}
