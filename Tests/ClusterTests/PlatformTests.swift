// The cluster as platforms such as Knative use it: their controllers choose the endpoints of Services, and elect
// their own leaders with Leases.
import API
import System
import Testing

extension ClusterTests {
    private static let functionService = """
        apiVersion: v1
        kind: Service
        metadata: {name: function}
        spec: {ports: [{name: http, port: 80, targetPort: 8012}]}
        """

    /// The slice's port counts, not the Service's target port.
    private static func functionSlice(address: String) -> String {
        """
        apiVersion: discovery.k8s.io/v1
        kind: EndpointSlice
        metadata:
          name: function
          labels: {kubernetes.io/service-name: function, endpointslice.kubernetes.io/managed-by: platform.example.com}
        addressType: IPv4
        endpoints: [{addresses: ["\(address)"]}]
        ports: [{name: http, port: 8080}]
        """
    }

    private static let platformLease = """
        apiVersion: coordination.k8s.io/v1
        kind: Lease
        metadata: {name: platform}
        spec: {holderIdentity: first, leaseDurationSeconds: 15}
        """

    @Test func `a Service follows a controller's slice from an activator to a function and back`() async throws {
        let cluster = try cluster()
        for pod in ["activator", "function"] { try cluster.kubectl("run", pod, "--image=tern.local/web:1") }
        try Files.write(Self.functionService, to: "\(cluster.folder)/function.yaml")
        try cluster.kubectl("apply", "-f", "function.yaml")
        try cluster.kubectl("wait", "--for=condition=Ready", "pod/activator", "pod/function", "--timeout=90s")
        let url = "http://\(try #require(try cluster.json("service", "function")["spec", "clusterIP"]?.string))/"
        for pod in ["activator", "function", "activator"] {
            let address = try #require(try cluster.json("pod", pod)["status", "podIP"]?.string)
            try Files.write(Self.functionSlice(address: address), to: "\(cluster.folder)/function-slice.yaml")
            try cluster.kubectl("apply", "-f", "function-slice.yaml")
            for host in ["w1", "w2"] {
                try await cluster.eventually("\(host) reaches the \(pod)") {
                    try cluster.tern("host", host, "--", "curl", "-sS", "-m", "3", url).hasPrefix("\(pod) version")
                }
            }
        }
        try cluster.kubectl("delete", "-f", "function.yaml", "-f", "function-slice.yaml")
        try cluster.kubectl("delete", "pod", "activator", "function", "--grace-period=1")
    }

    @Test func `a candidate with an old version of a Lease cannot take it under a new leading master`() async throws {
        let cluster = try cluster()
        try Files.write(Self.platformLease, to: "\(cluster.folder)/lease.yaml")
        try cluster.kubectl("create", "-f", "lease.yaml")
        let old = try cluster.json("lease", "platform")
        #expect(try claim(old, for: "second").status == 0)
        let held = try cluster.json("lease", "platform")

        let leader = try await cluster.leader()
        try cluster.tern("kill", leader)
        _ = try await cluster.leader(besides: leader)
        try await cluster.eventually("the old version is refused") {
            try claim(old, for: "third").output.contains("the object has been modified")
        }
        try await cluster.eventually("the holder renews the Lease") { try claim(held, for: "second").status == 0 }
        try cluster.tern("start", leader)
        try await cluster.eventually("the Lease has its holder") {
            try cluster.json("lease", "platform")["spec", "holderIdentity"]?.string == "second"
        }
        try await cluster.eventually("the Lease is deleted") {
            try cluster.attempt("delete", "lease", "platform", "--ignore-not-found").status == 0
        }
    }

    /// Replaces the Lease as client-go's election does: on condition of the version that the candidate has read.
    private func claim(_ lease: JSON, for holder: String) throws -> SubprocessResult {
        let cluster = try cluster()
        var claimed = lease
        claimed["spec", "holderIdentity"] = .string(holder)
        try Files.write(claimed.text, to: "\(cluster.folder)/lease.json")
        return try cluster.attempt("replace", "-f", "lease.json")
    }
}
