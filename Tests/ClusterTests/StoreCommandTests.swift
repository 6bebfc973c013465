// Commands that read the store find it in the development cluster, whose masters have a private network.
import API
import Testing

extension ClusterTests {
    @Test func `encryption status reads the store of the development cluster`() throws {
        let cluster = try cluster()
        try cluster.kubectl("create", "secret", "generic", "counted", "--from-literal=a=b")
        let status = try cluster.tern("encryption", "status")
        #expect(status.contains("secretbox:v1:key"), "\(status)")
        try cluster.kubectl("delete", "secret", "counted")
    }

    @Test func `undelete brings back an object of the development cluster`() throws {
        let cluster = try cluster()
        try cluster.kubectl("create", "configmap", "missed", "--from-literal=a=b")
        let revision = try #require(try cluster.json("configmap", "missed")["metadata", "resourceVersion"]?.string)
        try cluster.kubectl("delete", "configmap", "missed")
        let output = try cluster.tern("undelete", "configmap/missed", "-n", "default", "--revision", revision)
        #expect(output.contains("created  configmaps/default/missed"), "\(output)")
        #expect(try cluster.json("configmap", "missed")["data", "a"]?.string == "b")
        try cluster.kubectl("delete", "configmap", "missed")
    }

    @Test(arguments: ["spec.clusterIPs", "spec.ports[1].nodePort"])
    func `an undeleted Service loses only what another one has taken`(taken: String) throws {
        func allocations(_ service: JSON) -> [String: JSON] {
            let ports = service["spec", "ports"]?.elements ?? []
            var found = ["spec.clusterIPs": service["spec", "clusterIPs"] ?? .null]
            for (index, port) in ports.enumerated() { found["spec.ports[\(index)].nodePort"] = port["nodePort"] }
            return found
        }
        let cluster = try cluster()
        try cluster.kubectl("create", "service", "nodeport", "missed", "--tcp=80:80,81:81,82:82")
        let service = try cluster.json("service", "missed")
        let before = allocations(service)
        try cluster.kubectl("delete", "service", "missed")
        if taken == "spec.clusterIPs" {
            let address = try #require(service["spec", "clusterIP"]?.string)
            try cluster.kubectl("create", "service", "clusterip", "taker", "--tcp=80:80", "--clusterip=\(address)")
        } else {
            let port = try #require(before[taken]?.int)
            try cluster.kubectl("create", "service", "nodeport", "taker", "--tcp=80:80", "--node-port=\(port)")
        }
        let revision = try #require(service["metadata", "resourceVersion"]?.string)
        let output = try cluster.tern("undelete", "service/missed", "-n", "default", "--revision", revision)
        let after = allocations(try cluster.json("service", "missed"))
        let changed = before.keys.filter { before[$0] != after[$0] }
        #expect(changed == [taken])
        let note = "(\(taken) is \(after[taken]?.text ?? "") instead of \(before[taken]?.text ?? ""))"
        #expect(output.contains("created  services/default/missed  \(note)"), "\(output)")
        try cluster.kubectl("delete", "service", "missed", "taker")
    }
}
