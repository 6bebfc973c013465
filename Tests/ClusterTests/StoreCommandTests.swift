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
}
