// The pure parts of joining a cluster and of renewing certificates; Tests/ClusterTests joins a real one.
import API
import NetBalancer
import NetPKI
import NodeSetup
import Testing

struct JoinTests {
    @Test func `a token has six and sixteen small letters and digits`() {
        #expect(NodeJoin.isToken("abcdef.0123456789abcdef"))
        for bad in ["", "abcdef", "abcdef.0123456789abcde", "ABCDEF.0123456789abcdef", "abcdef.0123456789abcdef.x"] {
            #expect(!NodeJoin.isToken(bad))
        }
    }

    @Test func `a certificate is renewed between seven and nine tenths of its life`() {
        #expect(CertificateLifetime.renewAt(notBefore: 1000, notAfter: 2000, jitter: 0) == 1700)
        #expect(CertificateLifetime.renewAt(notBefore: 1000, notAfter: 2000, jitter: 1) == 1900)
        #expect(CertificateLifetime.renewAt(notBefore: 2000, notAfter: 1000, jitter: 0.5) == 2000)
    }

    @Test func `a request names the signer of its purpose, and a refusal ends the wait`() {
        let client = SigningRequest.object("x", .client)
        #expect(client["spec", "signerName"] == "kubernetes.io/kube-apiserver-client-kubelet")
        #expect(client["spec", "usages"] == ["digital signature", "client auth"])
        #expect(SigningRequest.object("x", .serving)["spec", "signerName"] == "kubernetes.io/kubelet-serving")
        #expect(SigningRequest.refusal(client) == nil)
        let denied: JSON = ["status": ["conditions": [["type": "Denied", "message": "not you"]]]]
        #expect(SigningRequest.refusal(denied) == "Denied: not you")
        let taken: JSON = [
            "status": ["conditions": [["type": "Denied", "reason": "AutoDenied", "message": "a node w1 exists"]]]
        ]
        #expect(SigningRequest.refusal(taken) == "a node w1 exists")
    }

    @Test func `masters may be written as addresses, with or without port, and as URLs`() {
        let one = "10.0.0.1:6443"
        for text in [one, "10.0.0.1", "https://10.0.0.1", "https://10.0.0.1:6443", "https://10.0.0.1:6443/"] {
            #expect(NodeJoin.servers(text)?.map(\.description) == [one], "\(text)")
        }
        #expect(
            NodeJoin.servers("fd00::1,[fd00::2],[fd00::3]:443,m1.example")?.map(\.description)
                == ["[fd00::1]:6443", "[fd00::2]:6443", "[fd00::3]:443", "m1.example:6443"])
        for text in ["", ",", "http://10.0.0.1:6443", "10.0.0.1:99999", "10.0.0.1:6443/x", "https://", "[fd00::1"] {
            #expect(NodeJoin.servers(text) == nil, "\(text)")
        }
    }

    @Test func `a machine named localhost needs another name`() throws {
        #expect(try NodeName.normalizedMachineName("DB-7") == "db-7")
        for name in ["localhost", "localhost.localdomain"] {
            #expect(throws: WorkerError.self, "\(name)") { try NodeName.normalizedMachineName(name) }
        }
    }

    @Test func `a token that the masters do not take has a way to another one`() {
        for code in [401, 403] {
            let text = NodeJoin.rejectedTokenMessage(Status.failure("Unauthorized", "Unauthorized", code: code))
            #expect(text.contains("tern token create --join worker"), "\(text)")
        }
    }

    @Test func `the hash of an authority is that of its certificate`() throws {
        let one = try CertificateAuthority.make(commonName: "one")
        let two = try CertificateAuthority.make(commonName: "one")
        let hash = try NodeJoin.hash(ofAuthority: one.certificatePEM)
        #expect(hash.hasPrefix("sha256:") && hash.utf8.count == 71)
        #expect(try hash != NodeJoin.hash(ofAuthority: two.certificatePEM))
    }
}

struct MemoryMapTests {
    private let smaps = """
        5581a000-5581f000 r-xp 00000000 fe:00 123 /usr/bin/tern
        Size:                 20 kB
        Rss:                  16 kB
        Anonymous:             0 kB
        VmFlags: rd ex mr
        5581f000-55820000 r--p 00005000 fe:00 123 /usr/bin/tern
        Rss:                   4 kB
        Anonymous:             4 kB
        55820000-55821000 rw-p 00006000 fe:00 123 /usr/bin/tern
        Anonymous:             0 kB
        7f0000000000-7f0000001000 r--s 00000000 fe:00 124 /data/file
        Anonymous:             0 kB
        7f0000002000-7f0000003000 r-xp 00000000 00:00 0 [vdso]
        Anonymous:             0 kB
        7f0000004000-7f0000005000 rw-p 00000000 00:00 0
        Anonymous:             0 kB
        7f0000006000-7f0000008000 r--p 00000000 fe:00 125 /usr/lib/libx y.so
        Anonymous:             0 kB
        """

    @Test func `only private mappings of files that are neither written nor writable may be released`() {
        #expect(
            MemoryMap.cleanFileRanges(smaps) == [0x5581_a000..<0x5581_f000, 0x7f00_0000_6000..<0x7f00_0000_8000])
    }
}
