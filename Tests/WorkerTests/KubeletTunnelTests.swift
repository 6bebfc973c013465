// Tunnels through the kubelet: which addresses they lead to, and who may open them.
import API
import CRI
import Kubelet
import NetHTTP
import NetPKI
import Pods
import Testing

struct KubeletTunnelTests {
    private func node(_ spec: JSON, ips: [String], isReady: Bool = true) -> NodePods {
        var pods = NodePods(hostIPs: ["10.89.0.21"])
        var pod = testPod(spec)
        pod["metadata", "uid"] = "u1"
        pods.upsert(pod, now: .seconds(1))
        var sandbox = Sandbox()
        sandbox.id = "s1"
        sandbox.isReady = isReady
        var seen = ObservedPod()
        seen.sandboxes = [sandbox]
        seen.ips = ips
        pods.observe(["u1": seen], epochs: [:], now: .seconds(2))
        return pods
    }

    private func leads(_ pods: NodePods, to address: String) throws -> Bool {
        pods.hasPod(at: try #require(IPAddress(address)))
    }

    @Test func `a tunnel leads to running pods of the node alone`() throws {
        let containers: JSON = [["name": "c", "image": "i"]]
        let pods = node(["containers": containers], ips: ["10.244.1.2", "fd00::2"])
        #expect(try leads(pods, to: "10.244.1.2"))
        #expect(try leads(pods, to: "fd00:0::2"))
        #expect(try !leads(pods, to: "10.244.1.3"))
        #expect(try !leads(pods, to: "10.89.0.21"))
        let ended = node(["containers": containers], ips: ["10.244.1.2"], isReady: false)
        #expect(try !leads(ended, to: "10.244.1.2"))
        let host = node(["containers": containers, "hostNetwork": true], ips: [])
        #expect(try leads(host, to: "10.89.0.21"))
    }

    @Test func `only the certificate of masters opens a tunnel`() throws {
        let authority = try CertificateAuthority.make(commonName: "ca")
        let trust = try TrustBundle(pem: authority.certificatePEM)
        func isMaster(_ name: String, _ groups: [String]) throws -> Bool {
            let issued = try authority.issue(CertificateSpec(commonName: name, organizations: groups))
            var request = HTTPRequest(method: "CONNECT", target: "10.244.1.2:80", path: "")
            request.clientCertificate = try trust.verifyClient(try pemCertificates(issued.certificatePEM))
            return KubeletService.isMaster(request)
        }
        #expect(try isMaster("kube-apiserver-kubelet-client", []))
        // Masters of `41be169d` may use this form.
        #expect(try isMaster("kube-apiserver-kubelet-client", ["system:masters"]))
        #expect(try !isMaster("system:node:w1", ["system:nodes"]))
        #expect(try !isMaster("admin", ["system:masters"]))
        #expect(!KubeletService.isMaster(HTTPRequest(method: "CONNECT", target: "10.244.1.2:80", path: "")))
    }

    @Test func `probes are counted by container and result, for pods that are there`() throws {
        let counts = ProbeCounts()
        let spec = PodSpec(testPod(["containers": [["name": "c", "image": "i"]]]))
        for verdict in [ProbeResult.Verdict.success, .success, .failure] {
            counts.count(verdict, .readiness, container: "c", spec, now: .seconds(1))
        }
        let labels = "container=\"c\",namespace=\"default\",pod=\"web\",pod_uid=\"u1\",probe_type=\"Readiness\""
        #expect(counts.text(uids: ["u1"]).contains("prober_probe_total{\(labels),result=\"successful\"} 2\n"))
        #expect(counts.text(uids: ["u2"]).isEmpty)
    }
}
