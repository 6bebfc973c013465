// `tern worker --register-with-taints`, in a kubelet's notation.
import NodeSetup
import Testing

struct RegistrationTaintTests {
    private func taints(_ text: String) throws -> [String]? {
        let network = try NodeNetwork(
            nodeIP: "10.0.0.1", clusterCIDR: "10.244.0.0/16", serviceAddress: "10.96.0.1", clusterDNS: "10.96.0.10")
        var configuration = WorkerConfiguration(name: "w1", network: network, dataDirectory: "/tmp", masters: [])
        guard configuration.setTaints(text) else { return nil }
        return configuration.taints.map { "\($0.key)|\($0.value)|\($0.effect)" }
    }

    @Test func `taints are read with and without values`() throws {
        #expect(try taints("a/b=:NoSchedule") == ["a/b||NoSchedule"])
        #expect(try taints("a=1:NoExecute,b:PreferNoSchedule") == ["a|1|NoExecute", "b||PreferNoSchedule"])
    }

    @Test(arguments: ["", "a", "a=1", "a=1:Never", "=1:NoSchedule", "a:NoSchedule,", ":NoSchedule"])
    func `a malformed taint is refused`(text: String) throws { #expect(try taints(text) == nil) }
}
