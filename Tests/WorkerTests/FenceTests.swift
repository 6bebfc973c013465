// The parts of fencing. `WholeClusterTests` has them in a cluster, and `make test-install` on real kernels.
import Kubelet
import API
import Fencing
import Glibc
import NodeSetup
import System
import Testing

@Suite struct FenceTests {
    private func lease(_ name: String, at second: Int, testimony: String = "a") -> JSON {
        var lease: JSON = ["metadata": ["name": .string(name), "resourceVersion": .string("\(second)")]]
        lease["spec", "renewTime"] = .string("\(second)")
        (lease[note: .testimony], lease[note: .witnesses]) = ([testimony], ["b", "c"])
        return lease
    }

    /// The first verdict other than "open", and its second. The witness `b` is well.
    private func outcome(renewal: Int = .max, _ witness: (Int) -> JSON) -> String {
        var evidence = FenceCase(lease: lease("a", at: 0), witnesses: [lease("b", at: 0), witness(0)], now: 0)
        for second in 1...100 {
            let verdict = evidence.weigh(
                lease: lease("a", at: second < renewal ? 0 : second),
                witnesses: [lease("b", at: second), witness(second)],
                began: Int64(second) * 1_000_000_000)
            if verdict != .open { return "\(verdict) \(second)" }
        }
        return "open"
    }

    @Test(arguments: [
        ("0::/kubepods.slice/kubepods-poda_1.slice/cri-containerd-c.scope", true),
        ("4:memory:/kubepods/burstable/poda-1/c", true), ("4:memory:/kubepods/burstable/podb-1/c", false)
    ])
    func `tern stop knows a pod's processes under each cgroup driver`(cgroups: String, belongs: Bool) {
        #expect(WorkerTeardown.belongs(cgroups: cgroups, toPods: ["a-1"]) == belongs)
    }

    @Test func `pods count as stopped only if the node was silent and its witnesses did not vouch`() {
        #expect(outcome { lease("c", at: $0) } == "stopped 33")
        #expect(outcome(renewal: 33) { lease("c", at: $0) } == "void 33")
        #expect(outcome { lease("c", at: $0, testimony: $0 < 23 ? "a" : "b") } == "void 23")
        #expect(
            outcome { lease("c", at: min($0, 22)) } == "void 66", "its last renewal may be older than the window's end")
    }

    @Test func `a permit survives its file, and a broken file permits nothing`() {
        var permit = FencePermit()
        (permit.end, permit.fenced) = (10, ["x"])
        #expect(FencePermit(text: permit.text) == permit)
        #expect(permit.allows("y", now: 9) && !permit.allows("y", now: 10) && !permit.allows("x", now: 9))
        for text in ["", "\n", "x\n10", "99999999999999999999"] {
            #expect(!FencePermit(text: text).allows("y", now: 0))
        }
    }

    @Test func `a strange entry of a permit does not hide the next fenced pod`() {
        #expect(!FencePermit(text: "10\na\r\nx").allows("x", now: 0))
    }

    @Test func `a pod stays guarded while its directory gives an error`() async throws {
        try await inScratch { directory in
            let folder = FenceFolder(path: "\(directory)/fence", kubeletDirectory: directory)
            try Files.makeDirectory(folder.pods, mode: 0o700)
            try Files.write("", to: "\(folder.pods)/u", mode: 0o600)
            let gone = try folder.mark(of: "u")
            try #require(symlink("pods", "\(directory)/pods") == 0)
            let unknown = try folder.mark(of: "u")
            #expect(gone.isReleased && !unknown.isReleased)
        }
    }

    @Test func `only network file systems and the machine's own disk are released without a reset`() {
        let path = "/k/pods/u/volumes/kubernetes.io~csi/v/mount"
        func volumes(_ device: String, _ source: String, pod: String = "u", mark: String = "") -> FencedVolumes {
            let text = "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n2 1 \(device) / \(path) rw shared:1 - \(source) rw\nbroken"
            return FencedVolumes(pod: pod, FenceMark(text: mark), root: "/k", mountinfo: text)
        }
        #expect(volumes("0:50", "nfs4 host:/x").remote == [path] && volumes("0:50", "nfs4 host:/x").obstacle == nil)
        #expect(volumes("8:16", "ext4 /dev/sdb").obstacle != nil && volumes("0:51", "btrfs /dev/sdb").obstacle != nil)
        #expect(volumes("8:1", "ext4 /dev/sda1").obstacle == nil)
        #expect(volumes("8:16", "ext4 /dev/sdb", pod: "other").obstacle == nil)
        #expect(
            volumes("8:16", "ext4 /dev/sdb", pod: "other", mark: "8:16 released").obstacle != nil, "it is still staged")
        #expect(volumes("8:1", "ext4 /dev/sda1", mark: "0:50").obstacle != nil, "its unmounting hangs")
        #expect(volumes("8:1", "ext4 /dev/sda1", mark: "0:50 released").obstacle == nil)
    }
}
