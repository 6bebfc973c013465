import API
import Testing

struct QuotaUsageTests {
    private let claims = GroupVersionResource("resource.k8s.io", "v1", "resourceclaims")

    private func usage(_ requests: JSON) -> [String: String] {
        let claim: JSON = ["metadata": ["name": "c"], "spec": ["devices": ["requests": requests]]]
        return QuotaUsage.of(claim, claims, now: 0).mapValues(\.text)
    }

    @Test(arguments: [
        "pods", "cpu", "requests.example.com/gpu", "hugepages-2Mi", "services.nodeports", "secrets", "count/secrets",
        "count/deployments.apps", "requests.storage", "gold.storageclass.storage.k8s.io/persistentvolumeclaims",
        "gpu.deviceclass.resource.k8s.io/devices", "deployments", "unknown"
    ])
    func `the users of a limit are the resources that can use it`(_ name: String) {
        let all = SchemaTable.standard.resources.map(\.resource)
        #expect(Set(QuotaUsage.users(of: name)) == Set(all.filter { QuotaUsage.canUse(name, $0) }.map(\.groupResource)))
    }

    @Test func `a claim counts the devices that it can take, by class`() {
        #expect(
            usage([
                ["exactly": ["deviceClassName": "gold", "allocationMode": "ExactCount", "count": 2]],
                ["exactly": ["deviceClassName": "gold", "allocationMode": "All"]],
                ["exactly": ["deviceClassName": "iron", "allocationMode": "Later"]],
                [
                    "firstAvailable": [
                        ["deviceClassName": "iron", "count": 1], ["deviceClassName": "iron", "count": 3],
                        ["deviceClassName": "tin"]
                    ]
                ]
            ]) == [
                "count/resourceclaims.resource.k8s.io": "1", "gold.deviceclass.resource.k8s.io/devices": "34",
                "iron.deviceclass.resource.k8s.io/devices": "3", "tin.deviceclass.resource.k8s.io/devices": "1"
            ])
        #expect(usage([]) == ["count/resourceclaims.resource.k8s.io": "1"])
    }

    @Test func `a quota of devices concerns claims only`() {
        let name = "gold.deviceclass.resource.k8s.io/devices"
        #expect(QuotaUsage.canUse(name, claims))
        #expect(!QuotaUsage.canUse("pods", claims))
        #expect(!QuotaUsage.canUse(name, GroupVersionResource("", "v1", "pods")))
    }
}
