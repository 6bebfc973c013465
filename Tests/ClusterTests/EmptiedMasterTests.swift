// Masters whose stores are emptied while the cluster runs: one joins again by itself; two must not begin a cluster
// without the third.
import API
import Glibc
import System
import Testing

extension ClusterTests {
    private func empty(_ masters: [String]) throws {
        let cluster = try cluster()
        for master in masters { try cluster.tern("kill", master) }
        for master in masters { try Subprocess.run(["rm", "-rf", "\(cluster.folder)/.tern/\(master)/store"]) }
    }

    /// Three voters, each with everything.
    private func hasThreeVoters() throws -> Bool {
        let cluster = try cluster()
        let status = try cluster.status()
        let answers = (status["members"]?.elements ?? []).compactMap { $0["status"] }.filter { $0 != .null }
        return answers.count == 3
            && answers.allSatisfy { answer in
                let members = answer["members"]?.elements ?? []
                return members.count == 3 && members.allSatisfy { $0["role"]?.string == "voter" }
                    && (answer["appliedIndex"]?.int ?? 0) > 0
            }
    }

    /// The answer of one master itself, whatever the others do.
    private func raw(_ master: String, _ path: String) throws -> String {
        let cluster = try cluster()
        let pki = "\(cluster.folder)/.tern"
        let address = ["m1": "10.89.0.11", "m2": "10.89.0.12", "m3": "10.89.0.13"][master] ?? master
        return try cluster.tern(
            "host", "w1", "--", "curl", "-s", "-A", "test", "-m", "5",
            "--cacert", "\(pki)/pki/ca.crt", "--cert", "\(pki)/pki/admin.crt",
            "--key", "\(pki)/pki/admin.key", "-w", " %{http_code}", "https://\(address):6443\(path)")
    }

    @Test func `a master whose store was emptied joins again by itself`() async throws {
        let cluster = try cluster()
        let lost = try await cluster.leader()
        try cluster.kubectl("create", "configmap", "kept")
        try empty([lost])
        try cluster.tern("start", lost)
        try await cluster.eventually("three voters again") { try self.hasThreeVoters() }
        try await cluster.eventually("it is ready") { try self.raw(lost, "/readyz").hasSuffix(" 200") }
        #expect(try raw(lost, "/api/v1/namespaces/default/configmaps/kept?resourceVersion=0").hasSuffix(" 200"))
    }

    @Test func `two masters with emptied stores do not begin a new cluster while the third is frozen`() async throws {
        let cluster = try cluster()
        try cluster.kubectl("create", "deployment", "kept", "--image=tern.local/web:1")
        try empty(["m2", "m3"])
        try cluster.tern("pause", "m1")
        for master in ["m2", "m3"] { try cluster.tern("start", master) }
        try await cluster.eventually("the empty ones have asked both others") {
            try ["m2", "m3"].allSatisfy { try self.raw($0, "/readyz").contains("no member takes it in") }
        }
        try cluster.tern("resume", "m1")
        try await cluster.eventually("the empty ones say what is missing") {
            try ["m2", "m3"].allSatisfy { try self.raw($0, "/readyz").contains("tern member recover") }
        }
        for master in ["m2", "m3"] {
            #expect(try raw(master, "/readyz").hasSuffix(" 500"))
            #expect(try raw(master, "/livez").hasSuffix(" 200"))
            #expect(try raw(master, "/api/v1/pods?resourceVersion=0").hasSuffix(" 503"))
        }
        let path = "/apis/apps/v1/namespaces/default/deployments?resourceVersion=0"
        #expect(try raw("m1", path).contains("\"name\":\"kept\""))

        try cluster.tern("kill", "m1")
        // On a host: it asks the others' addresses, which lead elsewhere on the machine itself.
        let recovered = try cluster.tern(
            "host", "w1", "--", cluster.binary, "member", "recover", "--data-dir", "\(cluster.folder)/.tern/m1/store",
            "--name", "m1", "--accept-data-loss")
        #expect(recovered.contains("done: revision"), "\(recovered)")
        try cluster.tern("start", "m1")
        try await cluster.eventually("the others join by themselves") { try self.hasThreeVoters() }
        try await cluster.eventually("the deployment is there") {
            try cluster.attempt("get", "deployment", "kept").status == 0
        }
        // From a master that has joined, whose record has none of the IDs by which the others ask.
        try cluster.tern("kill", "m3")
        try empty(["m1", "m2"])
        try cluster.tern(
            "host", "w1", "--", cluster.binary, "member", "recover", "--data-dir", "\(cluster.folder)/.tern/m3/store",
            "--name", "m3", "--accept-data-loss")
        for master in ["m3", "m1", "m2"] { try cluster.tern("start", master) }
        try await cluster.eventually("the others join after a second recovery") { try self.hasThreeVoters() }
        try await cluster.eventually("the deployment is deleted") {
            try cluster.attempt("delete", "deployment", "kept").status == 0
        }
    }
}
