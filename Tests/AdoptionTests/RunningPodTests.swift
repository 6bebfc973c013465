// The adoption judges what runs: the kubelet also runs copies of a manifest, which may have other flags.
import Adoption
import Testing

struct RunningPodTests {
    private func manifest(_ name: String, _ command: String) -> [UInt8] {
        Array("{metadata: {name: \(name)}, spec: {hostNetwork: true, containers: [{command: [\(command)]}]}}".utf8)
    }

    private func line(_ words: String...) -> [UInt8] { words.flatMap { Array($0.utf8) + [0] } }

    @Test func `a copy of a manifest is known by its program, and an add-on is not taken for one`() {
        #expect(KubeadmComponent(runBy: manifest("a", "/bin/kube-apiserver, --v=2")) == .apiServer)
        #expect(KubeadmComponent(runBy: manifest("etcd", "etcd")) == .etcd)
        for other in [manifest("cilium-etcd", "etcd"), manifest("kube-vip", "kube-vip"), Array("{".utf8), []] {
            #expect(KubeadmComponent(runBy: other) == nil)
        }
    }

    @Test func `a process with other flags than the manifest still counts as the component`() throws {
        let server = try StaticPod(.apiServer, manifest: manifest("a", "kube-apiserver, --v=2"))
        #expect(server.isRun(by: line("/usr/bin/kube-apiserver", "--v=2", "--profiling=false")))
        #expect(!server.isRun(by: line("vi", "kube-apiserver")) && !server.isRun(by: []))
        let store = try StaticPod(.etcd, manifest: manifest("etcd", "etcd, --data-dir=/var/lib/etcd"))
        #expect(store.isRun(by: line("etcd", "--name=a", "--data-dir=/var/lib/etcd")))
        #expect(!store.isRun(by: line("etcd", "--data-dir=/var/lib/other")))
    }
}
