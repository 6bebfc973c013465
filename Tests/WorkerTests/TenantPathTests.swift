// Directories that pods write to, while their containers exchange parts of a path for links: root must neither read nor
// change anything outside. A thread plays the container. Needs root: volumes are mounted and given to users.
import API
import CRI
import Glibc
import Kubelet
import LocalVolumes
import Logging
import NodeHost
import PodStorage
import Pods
import Synchronization
import System
import TestSupport
import Testing

/// Exchanges a directory for a link and back, as fast as it can, for the time of `body`.
private func whileExchanging(
    _ path: String, for target: String, _ body: () async throws -> Void
) async throws {
    let isOver = Atomic<Bool>(false)
    let flag = Flag(isOver)
    let tenant = Task.detached {
        while !flag.isSet {
            rename(path, path + ".real")
            symlink(target, path)
            unlink(path)
            rename(path + ".real", path)
        }
    }
    do { try await body() } catch {
        flag.set()
        await tenant.value
        throw error
    }
    flag.set()
    await tenant.value
}

private final class Flag: Sendable {
    private let value: Atomic<Bool>
    init(_ value: consuming Atomic<Bool>) { self.value = value }
    var isSet: Bool { value.load(ordering: .relaxed) }
    func set() { value.store(true, ordering: .relaxed) }
}

private func mode(_ path: String) -> UInt32? { Files.status(path)?.permissions }

@Suite(.enabled(if: Abilities.canMakeHosts, "needs root"), .timeLimit(.minutes(5)))
struct TenantPathTests {
    private static let rounds = 3000

    @Test func `removing a volume leaves files outside when its container exchanges a directory for a link`()
        async throws
    {
        try await inScratch { root in
            let (outside, volume) = (root + "/outside", root + "/volume")
            try Files.makeDirectory(outside)
            try Files.write("kept", to: outside + "/file")
            try Files.makeDirectory(volume + "/a")
            try await whileExchanging(volume + "/a", for: outside) {
                for _ in 0..<Self.rounds where Files.exists(outside + "/file") {
                    // An error is fine: the container may be quicker.
                    do { try Files.removeTree(volume + "/a") } catch { continue }
                    mkdir(volume + "/a", 0o755)
                }
            }
            #expect(Files.exists(outside + "/file"))
        }
    }

    @Test func `a subPath makes no directory outside when a container exchanges its parent for a link`() async throws {
        try await inScratch { root in
            let (outside, volume) = (root + "/outside", root + "/volume")
            try Files.makeDirectory(outside)
            try Files.makeDirectory(volume + "/a")
            try Files.changeMode(volume, 0o777)
            let mounts = VolumeMounts(podDirectory: root + "/pod")
            try await whileExchanging(volume + "/a", for: outside) {
                for round in 0..<Self.rounds where try Files.list(outside).isEmpty {
                    let container: JSON = [
                        "name": "c",
                        "volumeMounts": [["name": "v", "mountPath": "/x", "subPath": .string("a/new\(round)")]]
                    ]
                    do throws(ConfigurationError) {
                        _ = try mounts.mounts(container, volumes: ["v": ReadyVolume(path: volume)], environment: [])
                    } catch { continue }
                }
            }
            #expect(try Files.list(outside) == [])
            for path in try Files.mountPoints(below: root).reversed() { try Files.unmount(path) }
        }
    }

    @Test func `a subPath of the machine's root directory is mounted`() async throws {
        try await inScratch { root in
            try Files.write("found", to: root + "/file")
            let container: JSON = [
                "name": "c",
                "volumeMounts": [["name": "v", "mountPath": "/x", "subPath": .string(root.dropFirst() + "/file")]]
            ]
            let mounts = try VolumeMounts(podDirectory: root + "/pod").mounts(
                container, volumes: ["v": ReadyVolume(path: "/")], environment: [])
            let path = try #require(mounts.first?.hostPath)
            #expect(try Files.text(path) == "found")
            try Files.unmount(path)
        }
    }

    @Test(arguments: [("inside", true), ("../outside", false), ("$/inside", true), ("$/../outside", false)])
    func `a subPath follows links that stay in the volume and no others`(target: String, isFollowed: Bool) async throws
    {
        try await inScratch { root in
            let volume = root + "/volume"
            for path in ["/volume/inside/deep", "/outside/deep"] { try Files.makeDirectory(root + path) }
            // `$`: an absolute link, as the machine's administrator would make it.
            try Files.link(target.replacing("$", with: volume), at: volume + "/link")
            let container: JSON = [
                "name": "c", "volumeMounts": [["name": "v", "mountPath": "/x", "subPath": "link/deep"]]
            ]
            var isMounted = true
            do throws(ConfigurationError) {
                _ = try VolumeMounts(podDirectory: root + "/pod").mounts(
                    container, volumes: ["v": ReadyVolume(path: volume)], environment: [])
            } catch { isMounted = false }
            #expect(isMounted == isFollowed)
            for path in try Files.mountPoints(below: root).reversed() { try Files.unmount(path) }
        }
    }

    @Test func `a volume with names that are no text and with deep directories is removed`() async throws {
        try await inScratch { root in
            let volume = root + "/volume"
            try Files.makeDirectory(volume)
            let name: [CChar] = [0x61, -28, 0x62, 0]
            // Deeper than a path can be long, made as a container would: from inside.
            var directory = open(volume, O_RDONLY | O_DIRECTORY)
            for _ in 0..<3000 {
                #expect(mkdirat(directory, name, 0o755) == 0)
                let next = openat(directory, name, O_RDONLY | O_DIRECTORY)
                close(directory)
                directory = next
            }
            close(directory)
            try Files.removeTree(volume)
            #expect(!Files.exists(volume))
        }
    }

    @Test func `a volume in memory keeps users from removing each other's files`() async throws {
        try await ExecutorBench.with { bench in
            for (security, expected) in [([:], 0o1777), (["fsGroup": 70], 0o3777)] as [(JSON, UInt32)] {
                let pod = testPod([
                    "containers": [["name": "c", "image": "img"]], "securityContext": security,
                    "volumes": [["name": "m", "emptyDir": ["medium": "Memory"]]]
                ])
                let ready = try await bench.executor.volumes.prepare(pod, PodFacts())
                #expect(ready["m"].flatMap { mode($0.path) } == expected)
                try bench.executor.volumes.tearDown(uid: "u1")
            }
        }
    }
}

/// Volumes of claims: who may reach them, and when they go.
@Suite(.enabled(if: Abilities.canMakeHosts, "needs root"), .timeLimit(.minutes(3)))
struct ClaimedDirectoryTests {
    private static let volume: JSON = ["name": "data", "persistentVolumeClaim": ["claimName": "c"]]

    private static func pod(_ uid: String) -> JSON {
        ["metadata": ["name": .string(uid), "namespace": "default", "uid": .string(uid)]]
    }

    /// A claim and its volume; `path`: a directory of the administrator's instead of one that the provisioner made.
    private static func client(_ path: String? = nil) -> MemoryClient {
        let client = MemoryClient()
        client.put(
            .persistentVolumeClaims,
            [
                "metadata": ["name": "c", "namespace": "default", "uid": "uid-c"], "spec": ["volumeName": "pvc-1"],
                "status": ["phase": "Bound"]
            ])
        var metadata: JSON = ["name": "pvc-1"]
        if path == nil {
            metadata["annotations"] = [
                "pv.kubernetes.io/provisioned-by": .string(LocalStorage.provisioner), EmptyStart.annotation: "uid-c"
            ]
        }
        client.put(
            .persistentVolumes,
            [
                "metadata": metadata,
                "spec": ["claimRef": ["uid": "uid-c"], "local": ["path": .string(path ?? "/elsewhere")]]
            ])
        return client
    }

    @Test func `only root reaches the volumes of claims, also those of an earlier version`() async throws {
        try await inScratch { root in
            let folder = "\(root)/\(LocalStorage.folder)"
            let claimed = ClaimedVolumes(rootDirectory: root, client: Self.client())
            _ = try await claimed.prepare(Self.volume, claim: "c", Self.pod("u1"), group: nil)
            #expect(mode(folder) == 0o700)
            try Files.changeMode(folder, 0o755)
            _ = try await claimed.prepare(Self.volume, claim: "c", Self.pod("u1"), group: nil)
            #expect(mode(folder) == 0o700)
        }
    }

    @Test func `a volume stays while the node has a pod that uses it, and goes after that`() async throws {
        try await inScratch { root in
            let client = Self.client()
            let claimed = ClaimedVolumes(rootDirectory: root, client: client)
            let path = try await claimed.prepare(Self.volume, claim: "c", Self.pod("u1"), group: nil).path
            try Files.write("kept", to: path + "/file")
            // Another volume shows when the keeper has been here.
            try Files.makeDirectory("\(root)/\(LocalStorage.folder)/pvc-2")
            client.put(.nodes, ["metadata": ["name": "w1", "annotations": [LocalStorage.removalList: "pvc-1,pvc-2"]]])
            var configuration = KubeletConfiguration(nodeName: "w1", nodeIPs: ["10.0.0.1"])
            configuration.rootDirectory = root
            let keeper = LocalVolumeCleaner(configuration, client: client, logger: Logger(label: "test"))
            let task = Task { await keeper.run() }
            defer { task.cancel() }
            try await eventually {
                client.object(.nodes, "", "w1").map(LocalStorage.removals)?.contains("pvc-2") == false
            }
            #expect(try Files.text(path + "/file") == "kept")
            #expect(client.object(.nodes, "", "w1").map(LocalStorage.removals) == ["pvc-1"])
            // As after the pod's last container.
            try unmountAndRemove(root + "/pods/u1")
            try await eventually { client.object(.nodes, "", "w1").map(LocalStorage.removals) == [] }
            #expect(!Files.exists(path))
        }
    }

    @Test func `of two pods that start together one gives the volume's files to its group`() async throws {
        for _ in 0..<20 {
            try await inScratch { root in
                let disk = root + "/disk"
                for number in 0..<200 { try Files.makeDirectory("\(disk)/\(number)") }
                let client = Self.client(disk)
                await withThrowingTaskGroup(of: Void.self) { tasks in
                    for (uid, group) in [("u1", 1234), ("u2", 4321)] as [(String, gid_t)] {
                        tasks.addTask {
                            let claimed = ClaimedVolumes(rootDirectory: root, client: client)
                            _ = try await claimed.prepare(Self.volume, claim: "c", Self.pod(uid), group: group)
                        }
                    }
                    while let result = await tasks.nextResult() {
                        if case .failure(let error) = result { Issue.record("\(error)") }
                    }
                }
                let groups = Set((0..<200).map { Files.status("\(disk)/\($0)")?.group })
                #expect(groups.count == 1)
                // Both had their turn: the second pod left the files as they were.
                #expect(groups == [Files.status(disk)?.group])
            }
        }
    }
}
