// Which certificate requests are approved without a human, and what each signer signs.
import API
import Controllers
import Testing

struct CertificateTests {
    private func request(_ signer: String, user: String, usages: [JSON]) -> JSON {
        ["spec": ["signerName": .string(signer), "username": .string(user), "usages": .array(usages)]]
    }
    private let node = RequestedIdentity(commonName: "system:node:w1", organizations: ["system:nodes"])

    @Test func `a kubelet's client certificate is approved after a review`() {
        let usages: [JSON] = ["digital signature", "client auth"]
        let boot = request(CertificatePlan.clientSigner, user: "system:bootstrap:abc", usages: usages)
        #expect(
            CertificatePlan.approval(boot, node, approvesServing: true)
                == .ask(
                    subresource: "nodeclient",
                    message: "Auto approving kubelet client certificate after SubjectAccessReview."))
        let own = request(CertificatePlan.clientSigner, user: "system:node:w1", usages: usages)
        guard case .ask("selfnodeclient", _) = CertificatePlan.approval(own, node, approvesServing: true) else {
            Issue.record("not approved"); return
        }
    }

    @Test func `the lifetime of a request begins anew with its approval, denial or failure`() {
        let hour = 3600 * second
        var late: JSON = ["metadata": ["creationTimestamp": .string(Timestamp.seconds(epoch))]]
        #expect(CertificatePlan.expiry(late) == epoch + 24 * hour)
        let time = JSON.string(Timestamp.seconds(epoch + 5 * hour))
        for (type, hours) in [("Denied", 6), ("Failed", 6), ("Approved", 29)] {
            late["status", "conditions"] = [["type": .string(type), "status": "True", "lastUpdateTime": time]]
            #expect(CertificatePlan.expiry(late) == epoch + Int64(hours) * hour, "\(type)")
        }
        late["status", "certificate"] = "UEVN"
        #expect(CertificatePlan.expiry(late) == epoch + 6 * hour)
    }

    @Test func `other names, usages and subjects are left to a human`() {
        let usages: [JSON] = ["client auth"]
        let admin = RequestedIdentity(commonName: "admin", organizations: ["system:masters"])
        let boot = request(CertificatePlan.clientSigner, user: "u", usages: usages)
        #expect(CertificatePlan.approval(boot, admin, approvesServing: true) == nil)
        #expect(CertificatePlan.approval(boot, nil, approvesServing: true) == nil)
        let server = request(CertificatePlan.clientSigner, user: "u", usages: ["server auth", "client auth"])
        #expect(CertificatePlan.approval(server, node, approvesServing: true) == nil)
        let masters = RequestedIdentity(commonName: "system:node:w1", organizations: ["system:nodes", "system:masters"])
        #expect(CertificatePlan.approval(boot, masters, approvesServing: true) == nil)
    }

    @Test func `only the node itself gets a serving certificate`() {
        let names = RequestedIdentity(
            commonName: "system:node:w1", organizations: ["system:nodes"], dnsNames: ["w1"], addresses: ["10.0.0.1"])
        let usages: [JSON] = ["digital signature", "server auth"]
        #expect(
            CertificatePlan.approval(
                request(CertificatePlan.servingSigner, user: "system:node:w2", usages: usages), names,
                approvesServing: true) == nil)
        #expect(
            CertificatePlan.approval(
                request(CertificatePlan.servingSigner, user: "system:node:w1", usages: usages), names,
                approvesServing: true) != nil)
        #expect(
            CertificatePlan.approval(
                request(CertificatePlan.servingSigner, user: "system:node:w1", usages: usages), names,
                approvesServing: false) == nil)
    }

    /// The requesting node, the requested names and addresses, and whether the request is approved automatically.
    private static let serving: [(node: String, names: [String], addresses: [String], isApproved: Bool)] = [
        ("w1", ["w1"], ["10.0.0.1"], true), ("w1", [], ["10.0.0.1"], true), ("w1", ["w1"], [], true),
        ("w1", ["kubernetes.default.svc"], ["10.0.0.1"], false), ("w1", ["w1", "w2"], ["10.0.0.1"], false),
        ("w1", ["*"], [], false), ("kubernetes", ["kubernetes"], [], false), ("localhost", ["localhost"], [], false),
        ("w1", ["w1"], ["10.0.0.11"], false), ("w1", ["w1"], ["10.0.0.2"], false), ("w1", ["w1"], ["10.0.0.3"], true),
        ("w1", ["w1"], ["10.96.0.1"], false), ("w1", ["w1"], ["127.0.0.1"], false), ("m1", ["m1"], ["10.0.0.11"], true),
        ("w1", ["w1"], ["192.0.2.7"], false)
    ]

    @Test(arguments: serving.indices)
    func `a node serves under its own name and addresses, never a master's, a service's or another node's`(_ i: Int) {
        let one = Self.serving[i]
        let identity = RequestedIdentity(
            commonName: "system:node:\(one.node)", organizations: ["system:nodes"], dnsNames: one.names,
            addresses: one.addresses)
        var taken = TakenNames(
            names: ["localhost", "kubernetes", "kubernetes.default.svc"],
            ranges: [CIDR("10.96.0.0/16")].compactMap { $0 },
            masters: ["m1": ["10.0.0.11"]])
        taken.shared = ["10.0.0.11", "192.0.2.7"]
        let approval = CertificatePlan.approval(
            request(
                CertificatePlan.servingSigner, user: "system:node:\(one.node)",
                usages: ["digital signature", "server auth"]),
            identity, approvesServing: true, taken: taken, nodesAt: { $0 == "10.0.0.2" ? ["w2"] : [] })
        #expect((approval != nil) == one.isApproved, "\(one)")
    }

    @Test func `a machine that joins with an address of somebody else is told whose it is`() {
        let identity = RequestedIdentity(
            commonName: "system:node:w9", organizations: ["system:nodes"], dnsNames: ["w9"], addresses: ["10.0.0.2"])
        let request = request(
            CertificatePlan.servingSigner, user: "system:node:w9", usages: ["digital signature", "server auth"])
        func approval(isJoining: Bool) -> CertificatePlan.Approval? {
            CertificatePlan.approval(
                request, identity, approvesServing: true, isJoining: isJoining, nodesAt: { _ in ["w2", "w9"] })
        }
        guard case .deny(let why) = approval(isJoining: true) else { Issue.record("not denied"); return }
        #expect(why.contains("belongs to the node w2"))
        // An administrator may still approve it.
        #expect(approval(isJoining: false) == nil)
    }

    @Test func `each signer signs for its own purpose`() {
        let client = ["digital signature", "client auth"]
        let server = ["digital signature", "key encipherment", "server auth"]
        let master = RequestedIdentity(commonName: "root", organizations: ["system:masters"])
        var kubelet = node
        kubelet.addresses = ["10.0.0.1"]
        func refusal(_ identity: RequestedIdentity, _ usages: [String], _ signer: String) -> String? {
            SignerRules.refusal(of: identity, usages: usages, signer: signer)
        }
        for signer in [CertificatePlan.servingSigner, CertificatePlan.clientSigner, CertificatePlan.apiClientSigner] {
            #expect(refusal(master, client, signer) != nil, "\(signer)")
        }
        #expect(refusal(kubelet, server, CertificatePlan.servingSigner) == nil)
        #expect(
            refusal(kubelet, client, CertificatePlan.servingSigner)
                == "usages did not match [digital signature key encipherment server auth]")
        #expect(refusal(node, server, CertificatePlan.servingSigner) == "DNS or IP subjectAltName is required")
        #expect(refusal(node, client, CertificatePlan.clientSigner) == nil)
        #expect(refusal(kubelet, client, CertificatePlan.clientSigner) == "IP subjectAltNames are not allowed")
        #expect(
            refusal(node, server, CertificatePlan.apiClientSigner)
                == "invalid usage for client certificate: server auth")
        #expect(refusal(node, client, "example.com/mine") != nil)
    }
}
