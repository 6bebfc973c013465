// Fields that upstream's Go types always contain, even when they are empty: non-pointer structs, and lists without
// `omitempty`. When an object gets such a field, only its content counts as a change: `managedFields` gets no entry
// `"."` for the field itself. The list is derived from the published types.

enum AlwaysPresentFields {
    /// Whether the Go struct named `type` always has this field. `TypedFields` needs it to compare objects.
    static func contains(_ field: String, of type: String) -> Bool {
        switch field {
        case "metadata", "status": true
        case "spec": type != "RuntimeClass"
        default: fields[type]?.contains(field) == true
        }
    }

    /// The field names by the name of the Go struct.
    private static let fields: [String: Set<String>] = [
        "Container": ["resources"], "ContainerStatus": ["lastState", "state"],
        "ContainerResourceMetricSource": ["target"], "ContainerResourceMetricStatus": ["current"],
        "CronJobSpec": ["jobTemplate"], "DaemonSetSpec": ["template", "updateStrategy"],
        "DeploymentSpec": ["strategy", "template"], "Event": ["deprecatedSource", "source"],
        "ExternalMetricSource": ["metric", "target"], "ExternalMetricStatus": ["current", "metric"],
        "HorizontalPodAutoscalerSpec": ["scaleTargetRef"], "HTTPIngressPath": ["backend"],
        "IngressServiceBackend": ["port"], "IngressStatus": ["loadBalancer"], "JobSpec": ["template"],
        "MutatingWebhook": ["clientConfig"], "NodeDaemonEndpoints": ["kubeletEndpoint"],
        "NodeStatus": ["daemonEndpoints", "nodeInfo"], "ObjectMetricSource": ["describedObject", "metric", "target"],
        "ObjectMetricStatus": ["current", "describedObject", "metric"], "PersistentVolumeClaimSpec": ["resources"],
        "PodSpec": ["containers"], "PodTemplate": ["template"], "PodsMetricSource": ["metric", "target"],
        "PodsMetricStatus": ["current", "metric"], "ReplicaSetSpec": ["template"],
        "ResourceMetricSource": ["target"], "ResourceMetricStatus": ["current"], "ServiceStatus": ["loadBalancer"],
        "StatefulSetSpec": ["template", "updateStrategy"], "ValidatingWebhook": ["clientConfig"],
        "VolumeAttachmentSpec": ["source"]
    ]
}
