// Machines that join with bootstrap tokens, against the certificate controller on a real API server.
import API
import APIServer
import Controllers
import NetPKI
import Objects
import Testing

/// Signs what the controller approves, as a master does.
private func authority() throws -> Controllers.CertificateAuthority {
    let signer = try NetPKI.CertificateAuthority.make(commonName: "tern-ca")
    @Sendable func read(_ text: String) throws -> CertificateRequest {
        try CertificateRequest(pem: String(decoding: try Base64.decode(text), as: UTF8.self))
    }
    return Controllers.CertificateAuthority(
        inspect: { text in
            do {
                let request = try read(text)
                return RequestedIdentity(
                    commonName: request.commonName, organizations: request.organizations, dnsNames: request.dnsNames,
                    addresses: request.ipAddresses)
            } catch { return nil }
        },
        sign: { text, _, _, _ in
            Base64.encode(Array(try signer.sign(try read(text), usages: [.client], validitySeconds: 3600).utf8))
        }, masterTicket: { "ticket-\($0)" },
        taken: { TakenNames(names: ["localhost"], masters: ["m1": ["10.0.0.11"]]) })
}

extension LoopsCluster {
    fileprivate func makeToken(_ id: String, _ limits: TokenLimits = TokenLimits()) async throws {
        let secret: JSON = [
            "apiVersion": "v1", "kind": "Secret", "type": "bootstrap.kubernetes.io/token",
            "metadata": ["name": .string("bootstrap-token-\(id)")], "stringData": JSON(limits.data)
        ]
        _ = try await make(.secrets, secret, in: "kube-system")
    }

    /// The outcome of a machine's request: nil when it gets the certificate, otherwise the reason.
    fileprivate func ask(
        for node: String, token: String, group: String = "system:bootstrappers:tern:default-node-token"
    ) async throws -> String? {
        let machine = UserInfo(name: "system:bootstrap:\(token)", groups: ["system:bootstrappers", group])
        let name = try await post(for: node, by: machine)
        return try await wait("an answer to \(name)") { () async throws -> String?? in
            let request = try await client.get(.certificateSigningRequests, namespace: nil, name: name)
            if request["status", "certificate"]?.string != nil { return .some(nil) }
            let denied = request["status", "conditions"]?.elements.first { $0["type"] == "Denied" }
            return denied.map { $0["message"]?.string }
        }
    }

    /// Asks for the client certificate of a node; returns the request's name.
    fileprivate func post(for node: String, by user: UserInfo) async throws -> String {
        let made = try CertificateRequest.make(
            CertificateSpec(commonName: "system:node:\(node)", organizations: ["system:nodes"]))
        let object: JSON = [
            "apiVersion": "certificates.k8s.io/v1", "kind": "CertificateSigningRequest",
            "metadata": ["generateName": "csr-"],
            "spec": [
                "request": .string(Base64.encode(Array(made.requestPEM.utf8))),
                "signerName": "kubernetes.io/kube-apiserver-client-kubelet",
                "usages": ["digital signature", "client auth"]
            ]
        ]
        var client = client
        client.user = user
        return try await client.create(.certificateSigningRequests, namespace: nil, object).name
    }
}

struct JoinClusterTests {
    @Test func `a second machine with the name of a ready node is refused until the node is deleted`() async throws {
        let cluster = try await LoopsCluster(authority: try authority())
        try await cluster.makeToken("abcdef")
        #expect(try await cluster.ask(for: "four", token: "abcdef") == nil)
        try await cluster.join("four")
        // Until the masters have heard of the node, they refuse for the certificate that it has just got.
        try await cluster.until("the node is known") {
            let why = try #require(try await cluster.ask(for: "four", token: "abcdef"))
            return why.contains("a node four exists and is Ready")
        }
        let administrator = UserInfo(name: "jane", groups: ["system:masters"])
        let request = try await cluster.post(for: "four", by: administrator)
        #expect(try await cluster.ask(for: "four", token: "abcdef") != nil)
        let open = try await cluster.client.get(.certificateSigningRequests, namespace: nil, name: request)
        #expect(open["status", "conditions"] == nil, "an administrator may still approve it")
        cluster.kill("four")
        try await cluster.client.delete(.nodes, namespace: nil, name: "four", DeleteOptions())
        try await cluster.until("the name is free") { try await cluster.ask(for: "four", token: "abcdef") == nil }
        await cluster.stop()
    }

    @Test func `of machines that ask for one name at the same time one gets it, also from the next leader`()
        async throws
    {
        let cluster = try await LoopsCluster(authority: try authority())
        try await cluster.makeToken("abcdef")
        let refusals = try await withThrowingTaskGroup(of: String?.self) { group in
            for _ in 0..<6 { group.addTask { try await cluster.ask(for: "four", token: "abcdef") } }
            return try await group.reduce(into: [String?]()) { $0.append($1) }
        }
        #expect(refusals.count { $0 == nil } == 1, "\(refusals)")
        try await cluster.deactivate()
        cluster.activate()
        #expect(try await cluster.ask(for: "four", token: "abcdef")?.contains("kubectl delete csr") == true)
        await cluster.stop()
    }

    @Test func `the name of a deleted node is free under the next leader too`() async throws {
        let cluster = try await LoopsCluster(authority: try authority())
        try await cluster.makeToken("abcdef")
        #expect(try await cluster.ask(for: "four", token: "abcdef") == nil)
        try await cluster.join("four")
        try await cluster.until("the node has taken the name over from its request") {
            try await cluster.client.list(.certificateSigningRequests, namespace: nil, ListOptions()).items
                .allSatisfy { $0.annotations["tern.local/registered"] == "true" }
        }
        cluster.kill("four")
        try await cluster.client.delete(.nodes, namespace: nil, name: "four", DeleteOptions())
        try await cluster.deactivate()
        cluster.activate()
        try await cluster.until("the name is free") { try await cluster.ask(for: "four", token: "abcdef") == nil }
        await cluster.stop()
    }

    @Test func `a token makes no more nodes than it is for, and none of a master`() async throws {
        let cluster = try await LoopsCluster(authority: try authority())
        try await cluster.makeToken("single", TokenLimits(uses: 1))
        #expect(try await cluster.ask(for: "w1", token: "single") == nil)
        #expect(try await cluster.ask(for: "w2", token: "single")?.contains("used up") == true)
        try await cluster.makeToken("named0", TokenLimits(node: "w3"))
        #expect(try await cluster.ask(for: "w4", token: "named0")?.contains("is for the node w3") == true)
        #expect(try await cluster.ask(for: "w3", token: "named0") == nil)
        #expect(try await cluster.ask(for: "m1", token: "named0")?.contains("a master m1 exists") == true)
        #expect(try await cluster.ask(for: "w5", token: "absent")?.contains("was deleted") == true)
        await cluster.stop()
    }

    /// Clusters of the first releases let the group of all tokens join.
    @Test func `a token for masters makes no worker, whatever the roles say`() async throws {
        let cluster = try await LoopsCluster(authority: try authority())
        try await cluster.makeToken("master")
        _ = try await cluster.make(
            .secrets, ["apiVersion": "v1", "kind": "Secret", "metadata": ["name": "ticket-master"]], in: "kube-system")
        #expect(try await cluster.ask(for: "w1", token: "master")?.contains("for masters") == true)
        await cluster.stop()
    }
}
