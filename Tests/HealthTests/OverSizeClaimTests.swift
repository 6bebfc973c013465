// The finding for a claim that holds more than its size, and the annotation in which a worker reports it.
import API
import Health
import Testing

private struct Seeded: RandomNumberGenerator {
    var state: UInt64
    mutating func next() -> UInt64 {
        state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return state ^ state >> 32
    }
}

extension Scene {
    mutating func overfill(_ threat: OverSizeClaim.Threat, name: String = "uploads") {
        let claim = OverSizeClaim(
            namespace: "shop", name: name, volume: "pvc-1", sizeBytes: 10 << 20, used: 1500 << 20, threat: threat)
        nodes["w1"]?["metadata", "annotations", OverSizeClaim.annotation] = OverSizeClaim.text(of: [claim]).map {
            .string($0)
        }
    }
}

struct OverSizeClaimTests {
    @Test func `a claim above its size is listed, but changes the verdict and sends a message only as a threat`() throws
    {
        var (observer, scene, ledger) = (Observer(), Scene(), NoticeLedger(stamp: "a"))
        scene.overfill(.harmless)
        #expect(observer.watch(scene, seconds: 5) == .ok)
        let finding = try #require(observer.verdict.findings.first)
        #expect(finding.name == "volume-over-size" && finding.subject == "shop/uploads")
        #expect(finding.evidence == "it holds more than 1Gi, far above its size of 10Mi")
        #expect(finding.remedy.contains("kubectl -n shop patch pvc uploads") && finding.remedy.contains("\"4Gi\""))
        ledger.observe(observer.verdict, for: .cluster, now: Scene.start)
        #expect(ledger.newsCount == 0)
        scene.overfill(.fillsDisk)
        #expect(observer.watch(scene, seconds: 1) == .atRisk)
        ledger.observe(observer.verdict, for: .cluster, now: Scene.start)
        #expect(ledger.newsCount == 1)
    }

    @Test func `a name that is unsafe in a command, and the list on a stock kubelet's Node, give no finding`() {
        var (observer, scene) = (Observer(), Scene())
        scene.overfill(.fillsDisk, name: "a; reboot")
        #expect(observer.watch(scene, seconds: 5) == .ok)
        scene.overfill(.fillsDisk)
        scene.nodes["w1"]?["status", "nodeInfo", "kubeletVersion"] = "v1.36.0"
        #expect(observer.watch(scene, seconds: 5) == .ok)
    }

    @Test(arguments: UInt64(1)...20)
    func `a list survives its annotation, and a damaged one gives only claims that survive too`(seed: UInt64) throws {
        var random = Seeded(state: seed)
        func read(_ text: String?) -> [OverSizeClaim] {
            OverSizeClaim.listed(in: ["metadata": ["annotations": [OverSizeClaim.annotation: .string(text ?? "")]]])
        }
        let claims = (0..<3).map {
            OverSizeClaim(
                namespace: "n", name: "c\($0)", volume: "pvc-\($0)", sizeBytes: .random(in: 0 ... .max, using: &random),
                used: .max >> Int64.random(in: 0...63, using: &random), threat: .usesUpInodes)
        }
        var bytes = Array(try #require(OverSizeClaim.text(of: claims)).utf8)
        #expect(read(String(decoding: bytes, as: UTF8.self)) == claims)
        bytes[Int.random(in: bytes.indices, using: &random)] = .random(in: 32...126, using: &random)
        let damaged = read(String(decoding: bytes, as: UTF8.self))
        #expect(read(OverSizeClaim.text(of: damaged)) == damaged)
    }
}
