// Volumes behind claims, and the directories of volumes that no claim uses any more.
import API
import Glibc
import LocalVolumes
import Logging
import NodeHost
import PodStorage
import System
import TestSupport
import Testing

private func scratch() throws -> String {
    var template = Array("/tmp/kubelet-claims-XXXXXX".utf8CString)
    guard let made = mkdtemp(&template) else { throw FileError("mkdtemp", "/tmp") }
    return String(cString: made)
}

struct KubeletClaimTests {
    private static let volume: JSON = ["name": "data", "persistentVolumeClaim": ["claimName": "c"]]
    private static let pod: JSON = ["metadata": ["name": "p", "namespace": "default", "uid": "u1"]]

    private static func fill(_ client: MemoryClient, owner: String = "uid-c") {
        client.put(
            .persistentVolumeClaims,
            [
                "metadata": ["name": "c", "namespace": "default", "uid": "uid-c"], "spec": ["volumeName": "pvc-1"],
                "status": ["phase": "Bound"]
            ])
        client.put(
            .persistentVolumes,
            [
                "metadata": [
                    "name": "pvc-1",
                    "annotations": [
                        "pv.kubernetes.io/provisioned-by": .string(LocalStorage.provisioner),
                        EmptyStart.annotation: "uid-c"
                    ]
                ],
                "spec": ["claimRef": ["uid": .string(owner)], "local": ["path": "/elsewhere"]]
            ])
    }

    @Test(.enabled(if: Abilities.canMakeHosts, "needs root"))
    func `the directory of a provisioned volume is made once and keeps its content`() async throws {
        let root = try scratch()
        defer { do { try unmountAndRemove(root) } catch { Issue.record("\(error)") } }
        let client = MemoryClient()
        Self.fill(client)
        let claimed = ClaimedVolumes(rootDirectory: root, client: client)
        let ready = try await claimed.prepare(Self.volume, claim: "c", Self.pod, group: nil)
        #expect(ready.path == "\(root)/\(LocalStorage.folder)/pvc-1")
        #expect(try #require(Files.status(ready.path)).permissions & 0o777 == 0o777)
        try Files.write("kept", to: ready.path + "/file")
        let again = try await claimed.prepare(Self.volume, claim: "c", Self.pod, group: nil)
        #expect(try Files.text(again.path + "/file") == "kept")
        // Backup tools look here.
        let mount = "/pods/u1/volumes/kubernetes.io~local-volume/pvc-1"
        #expect(try Files.text(root + mount + "/file") == "kept")
        try Files.link(root, at: root + "/link")
        #expect(try Files.mountPoints(below: root + "/link") == [root + "/link" + mount])
    }

    @Test(.enabled(if: Abilities.canMakeHosts, "needs root"))
    func `the files of a local volume belong to the group of the first pod that uses it`() async throws {
        let root = try scratch()
        defer { do { try unmountAndRemove(root) } catch { Issue.record("\(error)") } }
        let disk = root + "/disk"
        try Files.makeDirectory(disk + "/deep")
        let client = MemoryClient()
        Self.fill(client)
        client.put(
            .persistentVolumes,
            ["metadata": ["name": "pvc-1"], "spec": ["claimRef": ["uid": "uid-c"], "local": ["path": .string(disk)]]])
        let claimed = ClaimedVolumes(rootDirectory: root, client: client)
        func group(after uid: String, _ group: gid_t?) async throws -> gid_t? {
            var pod = Self.pod
            pod["metadata", "uid"] = .string(uid)
            let ready = try await claimed.prepare(Self.volume, claim: "c", pod, group: group)
            #expect(ready.path == disk)
            return Files.status(disk + "/deep")?.group
        }
        #expect(try await group(after: "u1", 1234) == 1234)
        #expect(try await group(after: "u2", 4321) == 1234)
        try unmountAndRemove(root + "/pods")
        #expect(try await group(after: "u3", nil) == 1234)
        #expect(try await group(after: "u4", 4321) == 1234)
        try unmountAndRemove(root + "/pods")
        #expect(try await group(after: "u5", 4321) == 4321)
    }

    @Test func `a volume that belongs to another claim is not mounted`() async throws {
        let client = MemoryClient()
        Self.fill(client, owner: "uid-other")
        let claimed = ClaimedVolumes(rootDirectory: "/nowhere", client: client)
        await #expect(throws: VolumeError.self) {
            try await claimed.prepare(Self.volume, claim: "c", Self.pod, group: nil)
        }
    }

    @Test func `names that lead to other directories are refused`() {
        for name in ["../x", "pvc-../../x", "etc", "pvc-a/b", ""] {
            #expect(throws: VolumeError.self) { try LocalVolumeCleaner.path(name, below: "/root") }
        }
    }

    @Test func `a directory is removed when the Node says so, and then its name`() async throws {
        let root = try scratch()
        defer { do { try unmountAndRemove(root) } catch { Issue.record("\(error)") } }
        let path = "\(root)/\(LocalStorage.folder)/pvc-1"
        try Files.makeDirectory(path + "/deep")
        let client = MemoryClient()
        client.put(.nodes, ["metadata": ["name": "w1", "annotations": [LocalStorage.removalList: "pvc-1,pvc-2"]]])
        var configuration = KubeletConfiguration(nodeName: "w1", nodeIPs: ["10.0.0.1"])
        configuration.rootDirectory = root
        let keeper = LocalVolumeCleaner(configuration, client: client, logger: Logger(label: "test"))
        let task = Task { await keeper.run() }
        defer { task.cancel() }
        try await eventually { client.object(.nodes, "", "w1").map(LocalStorage.removals) == [] }
        #expect(!Files.exists(path))
    }
}
