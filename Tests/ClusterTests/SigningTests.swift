// The certificates that the cluster's authority issues for each signer.
import API
import NetPKI
import Serving
import Testing

struct SigningTests {
    private func signed(
        _ spec: CertificateSpec, _ signer: String, _ usages: [String], _ authority: CertificateAuthority
    ) throws -> ClientCertificate {
        let request = Base64.encode(Array(try CertificateRequest.make(spec).requestPEM.utf8))
        let text = try SigningAuthority.sign(request, for: signer, usages: usages, seconds: 3600, by: authority)
        return try ClientCertificate(pem: String(decoding: try Base64.decode(text), as: UTF8.self))
    }

    @Test func `a request for serving never becomes a certificate that opens the API`() throws {
        let authority = try CertificateAuthority.make(commonName: "tern-ca")
        let master = CertificateSpec(commonName: "root", organizations: ["system:masters"])
        for signer in ["kubelet-serving", "kube-apiserver-client-kubelet", "kube-apiserver-client", "other"] {
            #expect(throws: SigningRefusal.self, "\(signer)") {
                try signed(master, "kubernetes.io/\(signer)", ["digital signature", "client auth"], authority)
            }
        }
        let node = CertificateSpec(commonName: "system:node:w1", organizations: ["system:nodes"], dnsNames: ["w1"])
        let serving = try signed(
            node, "kubernetes.io/kubelet-serving", ["digital signature", "server auth"], authority)
        #expect(serving.dnsNames == ["w1"] && serving.organizations == ["system:nodes"])
        #expect(serving.usages == [.server])
        #expect(throws: SigningRefusal.self) {
            try signed(
                node, "kubernetes.io/kubelet-serving", ["digital signature", "server auth", "client auth"], authority)
        }
    }
}
