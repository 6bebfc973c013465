// Names and addresses by which clients reach masters and services: none of them ever gets into a kubelet's certificate.
import API
import Controllers
import MasterSetup
import Serving
import Testing

struct TakenNamesTests {
    @Test func `no kubelet serves under an address of the cluster's services, wherever their range is`() {
        var configuration = MasterConfiguration(
            name: "m1", dataDirectory: "", identityDirectory: "", advertiseAddress: "10.0.0.11", initialCluster: [])
        configuration.serviceNetwork = "10.7.0.0/16"
        let taken = TakenNames(masters: [("m2", "10.0.0.12")], configuration)
        #expect(taken.ranges == ["10.7.0.0/16", "10.244.0.0/16"].compactMap { CIDR($0) })
        #expect(taken.masters == ["m1": ["10.0.0.11"], "m2": ["10.0.0.12"]])
        #expect(taken.names.contains("kubernetes.default.svc"))
    }

    @Test func `no kubelet is on a port of the masters, in the Service network or among the pods`() {
        let places = KubeletAddressFilter(
            MasterConfiguration(
                name: "m1", dataDirectory: "", identityDirectory: "", advertiseAddress: "10.0.0.11", initialCluster: [])
        )
        #expect(!places.isForeign("10.0.0.11", 10250) && !places.isForeign("w1", 10250))
        for (host, port) in [("10.0.0.11", 6443), ("lb.example", 6443), ("10.0.0.5", 2379), ("10.96.0.1", 443)] {
            #expect(places.isForeign(host, port), "\(host):\(port)")
        }
    }
}
