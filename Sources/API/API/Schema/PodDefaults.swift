// Defaults of a pod spec, both in pods and in the templates of workloads. A value that is set stays, unless it is
// obsolete or disagrees with its alias.
// `Defaults.apply` calls this; the helpers on `JSON` (`setDefault`, `ifPresent`, ...) are in Defaults.swift.

enum PodDefaults {
    static func defaultSpec(_ spec: inout JSON) {
        spec.setDefault("dnsPolicy", "ClusterFirst")
        spec.setDefault("restartPolicy", "Always")
        spec.setDefault("terminationGracePeriodSeconds", 30)
        spec.setDefault("schedulerName", "default-scheduler")
        if spec["securityContext"] == nil { spec["securityContext"] = .object([:]) }
        syncServiceAccountAlias(&spec)
        spec.forEachElement("initContainers") { defaultContainer(&$0) }
        spec.forEachElement("containers") { defaultContainer(&$0) }
        spec.forEachElement("ephemeralContainers") { defaultContainer(&$0) }
        spec.forEachElement("volumes") { defaultVolume(&$0) }
    }

    /// Makes `podIP` and the first entry of `podIPs` agree. If they differ, `podIP` wins, because older clients set
    /// only that.
    static func syncPodIPs(_ status: inout JSON) {
        let first = status["podIPs"]?[0]?["ip"]?.string
        if let address = status["podIP"]?.string, !address.isEmpty {
            if first != address { status["podIPs"] = [["ip": .string(address)]] }
        } else if let first {
            status["podIP"] = .string(first)
        }
    }

    /// Keeps `serviceAccountName` and its deprecated alias `serviceAccount` equal.
    private static func syncServiceAccountAlias(_ spec: inout JSON) {
        let name = [spec["serviceAccountName"], spec["serviceAccount"]].compactMap(\.?.string).first { !$0.isEmpty }
        guard let name else { return }
        spec["serviceAccountName"] = .string(name)
        spec["serviceAccount"] = .string(name)
    }

    private static func defaultContainer(_ container: inout JSON) {
        container.setDefault("imagePullPolicy", pullPolicy(of: container["image"]?.string ?? ""))
        container.setDefault("terminationMessagePath", "/dev/termination-log")
        container.setDefault("terminationMessagePolicy", "File")
        if container["resources"] == nil { container["resources"] = .object([:]) }
        container.forEachElement("ports") { $0.setDefault("protocol", "TCP") }
        container.forEachElement("env") { variable in
            variable.ifPresent("valueFrom") { source in defaultFieldReferences(&source) }
        }
        for name in ["livenessProbe", "readinessProbe", "startupProbe"] {
            container.ifPresent(name) { defaultProbe(&$0) }
        }
        container.ifPresent("lifecycle") { lifecycle in
            for name in ["postStart", "preStop"] {
                lifecycle.ifPresent(name) { $0.ifPresent("httpGet") { defaultHTTPGet(&$0) } }
            }
        }
    }

    /// The default pull policy: `Always` if the image's tag is `latest`, explicitly or by default, and otherwise
    /// `IfNotPresent`.
    private static func pullPolicy(of image: String) -> JSON {
        ImageReference(image)?.effectiveTag == "latest" ? "Always" : "IfNotPresent"
    }

    private static func defaultFieldReferences(_ source: inout JSON) {
        source.ifPresent("fieldRef") { $0.setDefault("apiVersion", "v1") }
        source.ifPresent("resourceFieldRef") { $0.setDefault("divisor", "0") }
        source.ifPresent("fileKeyRef") { $0.setDefault("optional", false) }
    }

    private static func defaultProbe(_ probe: inout JSON) {
        for (name, value) in [
            ("timeoutSeconds", 1), ("periodSeconds", 10), ("successThreshold", 1), ("failureThreshold", 3)
        ] as [(String, JSON)] {
            if probe[name] == nil || probe[name] == 0 { probe[name] = value }
        }
        probe.ifPresent("httpGet") { defaultHTTPGet(&$0) }
        // With `keepEmpty`, here and below, an empty string counts as set and is not replaced.
        probe.ifPresent("grpc") { $0.setDefault("service", "", keepEmpty: true) }
    }

    private static func defaultHTTPGet(_ action: inout JSON) {
        action.setDefault("path", "/")
        action.setDefault("scheme", "HTTP")
    }

    /// Defaults each missing request to the limit.
    static func defaultRequests(_ container: inout JSON) {
        guard let limits = container["resources", "limits"]?.object, !limits.isEmpty else { return }
        container.ifPresent("resources") { resources in
            resources.withObject("requests") { requests in
                for limit in limits { requests.setDefault(limit.key, limit.value) }
            }
        }
    }

    /// Defaults each `hostPort` to the `containerPort`, for a pod on the host's network.
    static func defaultHostPorts(_ container: inout JSON) {
        container.forEachElement("ports") { port in
            if port["hostPort"] == nil || port["hostPort"] == 0 { port["hostPort"] = port["containerPort"] }
        }
    }
}

// Annotations.
extension PodDefaults {
    private static let obsoleteAnnotations = ["beta", "alpha"].flatMap { stage in
        ["init-containers", "init-container-statuses"].map { "pod.\(stage).kubernetes.io/\($0)" }
    }

    /// Removes the annotations that preceded `initContainers`. Old kubelets would prefer them to the field.
    static func removeObsoleteAnnotations(_ object: inout JSON) {
        guard let annotations = object["metadata", "annotations"],
            obsoleteAnnotations.contains(where: { annotations[$0] != nil })
        else { return }
        for name in obsoleteAnnotations { object["metadata", "annotations", name] = .none }
        if object["metadata", "annotations"]?.object?.isEmpty == true { object["metadata", "annotations"] = .none }
    }
}

// Volumes.
extension PodDefaults {
    private static func defaultVolume(_ volume: inout JSON) {
        // A volume with no member besides its name is an emptyDir.
        let hasNoSource = (volume.object?.count ?? 0) <= (volume["name"] == nil ? 0 : 1)
        if hasNoSource { volume["emptyDir"] = .object([:]) }
        volume.ifPresent("secret") { $0.setDefault("defaultMode", 0o644) }
        volume.ifPresent("configMap") { $0.setDefault("defaultMode", 0o644) }
        volume.ifPresent("downwardAPI") { source in
            source.setDefault("defaultMode", 0o644)
            source.forEachElement("items") { defaultFieldReferences(&$0) }
        }
        volume.ifPresent("projected") { defaultProjectedVolume(&$0) }
        volume.ifPresent("image") { $0.setDefault("pullPolicy", pullPolicy(of: $0["reference"]?.string ?? "")) }
        defaultVolumeSources(&volume)
        volume.ifPresent("ephemeral") {
            $0.ifPresent("volumeClaimTemplate") { claim in
                if claim["metadata"] == nil { claim["metadata"] = .object([:]) }
                claim.ifPresent("spec") { $0.setDefault("volumeMode", "Filesystem", keepEmpty: true) }
            }
        }
    }

    /// Defaults the volume sources that pods and PersistentVolumes have in common.
    static func defaultVolumeSources(_ volume: inout JSON) {
        volume.ifPresent("hostPath") { $0.setDefault("type", "", keepEmpty: true) }
        volume.ifPresent("iscsi") { $0.setDefault("iscsiInterface", "default") }
        volume.ifPresent("rbd") { source in
            source.setDefault("pool", "rbd")
            source.setDefault("user", "admin")
            source.setDefault("keyring", "/etc/ceph/keyring")
        }
        volume.ifPresent("scaleIO") { source in
            source.setDefault("storageMode", "ThinProvisioned")
            source.setDefault("fsType", "xfs")
        }
        volume.ifPresent("azureDisk") { source in
            for (name, value) in [("cachingMode", "ReadWrite"), ("fsType", "ext4"), ("kind", "Shared")] {
                source.setDefault(name, .string(value), keepEmpty: true)
            }
            source.setDefault("readOnly", false)
        }
    }

    private static func defaultProjectedVolume(_ source: inout JSON) {
        source.setDefault("defaultMode", 0o644)
        source.forEachElement("sources") { entry in
            entry.ifPresent("serviceAccountToken") { $0.setDefault("expirationSeconds", 3600) }
            entry.ifPresent("downwardAPI") { $0.forEachElement("items") { defaultFieldReferences(&$0) } }
        }
    }
}
