// Traefik as users run it in front of their sites: it follows Ingresses and endpoints, and clients reach it at the
// address of its load balancer and at each node.
import API
import NodeSetup
import System
import TestSupport
import Testing

extension ClusterTests {
    private static let traefikProgram = Shell.find("traefik")

    @Test(.enabled(if: traefikProgram != nil, "needs Traefik; make test-all fetches it"))
    func `an ingress controller serves a site at its load balancer's address, also without a worker`() async throws {
        let cluster = try cluster()
        try cluster.load(image: try Self.traefikImage(), as: "traefik.tar")
        try cluster.kubectl("apply", "-f", "\(TestCluster.clients)/ingress/controller.yaml")
        try cluster.kubectl("apply", "-f", "\(TestCluster.clients)/ingress/site.yaml")
        try cluster.kubectl("rollout", "status", "-n", "ingress", "daemonset/traefik", "--timeout=110s")

        // The controller writes its own address into the Ingress.
        var address = ""
        try await cluster.eventually("the Ingress has an address") {
            let ingress = try cluster.json("ingress", "site", "-n", "ingress")
            address = ingress["status", "loadBalancer", "ingress"]?[0]?["ip"]?.string ?? ""
            return !address.isEmpty
        }
        let service = try cluster.json("service", "traefik", "-n", "ingress")
        #expect(service["status", "loadBalancer", "ingress"]?[0]?["ip"]?.string == address)

        for place in [address, "10.89.0.21", "10.89.0.22"] {
            try await cluster.eventually("the site answers at \(place)") {
                try site("site.example", at: place).contains("version 1")
            }
        }
        #expect(try site("other.example", at: address).contains("404"))

        try cluster.kubectl("set", "image", "-n", "ingress", "deployment/site", "site=tern.local/web:2")
        try cluster.kubectl("rollout", "status", "-n", "ingress", "deployment/site", "--timeout=110s")
        try await cluster.eventually("the site answers with the new version") {
            try site("site.example", at: address).contains("version 2")
        }

        try cluster.tern("kill", "w2", "--power")
        try await cluster.eventually("the site answers without a worker") {
            try site("site.example", at: address).contains("version 2")
        }
        try cluster.tern("start", "w2")
        try cluster.kubectl("delete", "-f", "\(TestCluster.clients)/ingress/controller.yaml", "--timeout=110s")
    }

    /// The answer that a client on the first worker gets.
    private func site(_ host: String, at address: String) throws -> String {
        try cluster().tern("host", "w1", "--", "curl", "-sS", "-m", "3", "-H", "Host: \(host)", "http://\(address)/")
    }

    /// Traefik needs nothing but the C library's loader.
    private static func traefikImage() throws -> [UInt8] {
        var image = ImageArchive(reference: "tern.local/traefik:1", entrypoint: ["/bin/traefik"])
        for folder in ["bin", "lib64"] { image.add(directory: folder) }
        image.add(directory: "tmp", mode: 0o1777)
        image.add(file: "bin/traefik", try Files.read(try #require(traefikProgram)), mode: 0o755)
        let loader = "lib64/ld-linux-x86-64.so.2"
        if Files.exists("/\(loader)") { image.add(file: loader, try Files.read("/\(loader)"), mode: 0o755) }
        return image.archive()
    }
}
