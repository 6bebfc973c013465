// The Node object belongs to others too: what cloud controllers and administrators write there stays.
import API
import Kubelet
import NodeHost
import Pods
import Testing

struct NodeEditTests {
    private var configuration = KubeletConfiguration(nodeName: "n", nodeIPs: ["10.0.0.1"])

    /// The status after the kubelet's patch, and whether the next look finds something to write.
    private func written(_ old: JSON, _ report: NodeReport = NodeReport()) throws -> (status: JSON, isAgain: Bool) {
        let status = NodeObject.status(report, configuration, old: old, now: 0)
        let node = try Patch.merge(["status": status], into: ["status": old])["status"] ?? .null
        return (node, NodeObject.differs(NodeObject.status(report, configuration, old: node, now: 1), node))
    }

    private func addresses(_ status: JSON) -> [String] {
        (status["addresses"]?.elements ?? []).map { "\($0["type"]?.string ?? "") \($0["address"]?.string ?? "")" }
    }

    @Test func `an address of another kind stays, and the kubelet's own follow the machine`() throws {
        let old: JSON = [
            "addresses": [
                ["type": "ExternalIP", "address": "203.0.113.7"], ["type": "InternalIP", "address": "10.0.0.9"],
                ["type": "Hostname", "address": "n"]
            ]
        ]
        let (status, isAgain) = try written(old)
        #expect(addresses(status) == ["InternalIP 10.0.0.1", "Hostname n", "ExternalIP 203.0.113.7"])
        #expect(!isAgain)
    }

    @Test func `addresses of a cloud controller stay as they are once it has taken the node in`() throws {
        var report = NodeReport()
        report.hasCloudAddresses = true
        let old: JSON = ["addresses": [["type": "InternalIP", "address": "172.16.0.1"]]]
        #expect(try addresses(written(old, report).status) == ["InternalIP 172.16.0.1"])
        #expect(try addresses(written([:], report).status) == ["InternalIP 10.0.0.1", "Hostname n"])
    }

    @Test func `a resource that an administrator adds to the capacity can be requested, until it is removed`() throws {
        var (status, isAgain) = try written(["capacity": ["example.com/dongle": "4"]])
        #expect(status["allocatable", "example.com/dongle"] == "4" && status["capacity", "example.com/dongle"] == "4")
        #expect(!isAgain)
        status["capacity", "example.com/dongle"] = nil
        (status, isAgain) = try written(status)
        #expect(status["allocatable", "example.com/dongle"] == nil)
        #expect(!isAgain)
        // Devices of a plugin are counted by the kubelet alone.
        var report = NodeReport()
        report.devices = ["example.com/card": DeviceCount(all: 2, healthy: 1)]
        (status, _) = try written(["capacity": ["example.com/card": "8", "hugepages-64Ki": "0"]], report)
        #expect(status["allocatable", "example.com/card"] == "1")
        #expect(status["capacity", "hugepages-64Ki"] == nil)
    }

    @Test func `a node of a cloud begins with its taint, its address and its provider's id`() {
        var configuration = configuration
        configuration.cloud.hasController = true
        configuration.cloud.isAddressChosen = true
        configuration.cloud.providerID = "cloud://1"
        let node = NodeObject.new(configuration, MachineFacts())
        #expect(node["spec", "taints"]?[0]?["key"] == "node.cloudprovider.kubernetes.io/uninitialized")
        #expect(node["spec", "providerID"] == "cloud://1")
        #expect(node.annotations["alpha.kubernetes.io/provided-node-ip"] == "10.0.0.1")
        #expect(NodeObject.additions(to: node, configuration, MachineFacts(), isFirst: true) == nil)
    }

    @Test func `configured labels are added once, and never replace what an administrator wrote`() {
        var configuration = configuration
        configuration.labels = ["disk": "fast", "rack": "7"]
        var node = NodeObject.new(configuration, MachineFacts())
        #expect(node.labels["disk"] == "fast")
        node["metadata", "labels", "disk"] = "slow"
        node["metadata", "labels", "rack"] = nil
        let patch = NodeObject.additions(to: node, configuration, MachineFacts(), isFirst: true)
        #expect(patch == ["metadata": ["labels": ["rack": "7"]]])
        #expect(NodeObject.additions(to: node, configuration, MachineFacts(), isFirst: false) == nil)
    }

    @Test func `reserved amounts are the machine's, not the pods'`() throws {
        let amounts = try #require(ReservedAmounts("cpu=500m,memory=1Gi,ephemeral-storage=2Gi,pid=100"))
        #expect(amounts.json == ["cpu": "500m", "memory": "1Gi", "ephemeral-storage": "2Gi", "pid": "100"])
        #expect((amounts + amounts).memoryBytes == 2 << 30)
        for text in ["cpu", "cpu=", "cpu=-1", "disk=1", "memory=1Gi,", "memory=9E", "cpu=1=2"] {
            #expect(ReservedAmounts(text) == nil, "\(text)")
        }
    }
}
