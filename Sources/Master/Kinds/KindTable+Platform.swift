// Registers the kinds for storage, networking, limits, certificates, runtimes, flow control and devices in the
// `KindTable`.
import API

extension KindTable {
    static let platform: [(group: String, resource: String, kind: any KindBehavior)] = [
        ("", "persistentvolumes", PersistentVolumeKind()),
        ("", "persistentvolumeclaims", PersistentVolumeClaimKind()),
        ("", "resourcequotas", ResourceQuotaKind()),
        ("", "limitranges", LimitRangeKind()),
        ("storage.k8s.io", "storageclasses", StorageClassKind()),
        ("storage.k8s.io", "volumeattributesclasses", VolumeAttributesClassKind()),
        ("storage.k8s.io", "volumeattachments", VolumeAttachmentKind()),
        ("storage.k8s.io", "csidrivers", CSIDriverKind()),
        ("storage.k8s.io", "csinodes", CSINodeKind()),
        ("storage.k8s.io", "csistoragecapacities", CSIStorageCapacityKind()),
        ("networking.k8s.io", "ingresses", IngressKind()),
        ("networking.k8s.io", "ingressclasses", IngressClassKind()),
        ("networking.k8s.io", "networkpolicies", NetworkPolicyKind()),
        ("networking.k8s.io", "servicecidrs", ServiceCIDRKind()),
        ("networking.k8s.io", "ipaddresses", IPAddressKind()),
        ("certificates.k8s.io", "clustertrustbundles", TrustBundleKind()),
        ("certificates.k8s.io", "podcertificaterequests", PodCertificateRequestKind()),
        ("node.k8s.io", "runtimeclasses", RuntimeClassKind()),
        ("flowcontrol.apiserver.k8s.io", "flowschemas", FlowSchemaKind()),
        ("flowcontrol.apiserver.k8s.io", "prioritylevelconfigurations", PriorityLevelKind()),
        ("resource.k8s.io", "deviceclasses", DeviceClassKind()),
        ("resource.k8s.io", "resourceclaims", ResourceClaimKind()),
        ("resource.k8s.io", "resourceclaimtemplates", ResourceClaimTemplateKind()),
        ("resource.k8s.io", "resourceslices", ResourceSliceKind())
    ]
}
