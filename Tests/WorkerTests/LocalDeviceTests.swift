// Local volumes on block devices, with the machine's own programs and a loop device of each test's own.
import API
import Glibc
import LocalVolumes
import NodeHost
import NodeSetup
import PodStorage
import System
import TestDisk
import Testing

private struct DeviceBench {
    let root: String
    let device: String
    let client = MemoryClient()

    /// `spec`: further fields of the PersistentVolume.
    static func with(
        _ spec: JSON = [:], size: String = "80M", _ body: (DeviceBench) async throws -> Void
    ) async throws {
        try await inScratch { root in
            try Subprocess.run(["truncate", "-s", size, root + "/image"])
            let device = try Subprocess.run(["losetup", "--find", "--show", root + "/image"])
            let bench = DeviceBench(root: root, device: device.filter { !$0.isWhitespace })
            defer {
                do {
                    try bench.endPods()
                    try Subprocess.run(["losetup", "--detach", bench.device])
                } catch { Issue.record("\(error)") }
            }
            try Files.link(bench.device, at: root + "/by-id")
            bench.fill(spec)
            try await body(bench)
        }
    }

    func fill(_ further: JSON) {
        var spec = further
        spec["claimRef"] = ["uid": "uid-c", "name": "c"]
        spec["local", "path"] = .string(root + "/by-id")
        client.put(.persistentVolumes, ["metadata": ["name": "pv"], "spec": spec])
        client.put(
            .persistentVolumeClaims,
            [
                "metadata": ["name": "c", "namespace": "default", "uid": "uid-c"], "spec": ["volumeName": "pv"],
                "status": ["phase": "Bound", "capacity": ["storage": "320Mi"]]
            ])
    }

    func prepare(_ uid: String, isReadOnly: Bool = false, group: gid_t? = nil) async throws -> ReadyVolume {
        let volume: JSON = ["name": "data", "persistentVolumeClaim": ["claimName": "c", "readOnly": .bool(isReadOnly)]]
        let pod: JSON = ["metadata": ["name": "p", "namespace": "default", "uid": .string(uid)]]
        return try await ClaimedVolumes(rootDirectory: root + "/lib", client: client, programs: .ofThisMachine)
            .prepare(volume, claim: "c", pod, group: group)
    }

    func endPods() throws { for path in try mounts().reversed() { try Files.unmount(path) } }
    func mounts() throws -> [String] { try Files.mountPoints(below: root) }

    /// The message with which a pod is refused. The device must stay as it is, as the command `look` shows it.
    func refusal(isReadOnly: Bool = false, look: [String] = ["cksum"]) async throws -> String {
        let before = try Subprocess.run(look + [device])
        let error = await #expect(throws: VolumeError.self) { try await prepare("a", isReadOnly: isReadOnly) }
        #expect(try Subprocess.run(look + [device]) == before)
        #expect(try mounts() == [])
        return error?.message ?? ""
    }
}

@Suite(.serialized, .enabled(if: LoopDisk.isPossible, "needs root, mkfs.ext4 and loop devices"))
struct LocalDeviceTests {
    @Test func `an empty device is formatted once, is shared by its pods, and keeps its files after them`() async throws
    {
        try await DeviceBench.with(["mountOptions": ["noexec"]]) { bench in
            let first = try await bench.prepare("a", group: 70)
            #expect(Files.status(first.path)?.group == 70)
            let mount = try Subprocess.run(["findmnt", "-n", "-o", "FSTYPE,OPTIONS", first.path])
            #expect(mount.hasPrefix("ext4") && mount.contains("noexec"))
            try Files.write("kept", to: first.path + "/file")
            #expect(try await bench.prepare("a", group: 70) == first)
            let (second, reader) = (try await bench.prepare("b"), try await bench.prepare("c", isReadOnly: true))
            #expect(reader.isReadOnly && !second.isReadOnly)
            #expect(
                try bench.mounts().filter { !$0.contains("local-volume") } == [first.path, second.path, reader.path])
            for one in [second, reader] { #expect(try Files.text(one.path + "/file") == "kept") }
            try bench.endPods()
            let later = try await bench.prepare("d")
            #expect(try Files.text(later.path + "/file") == "kept")
        }
    }

    @Test(arguments: [false, true])
    func `a device that has lost its file system serves only after the loss is accepted`(isFormatted: Bool) async throws
    {
        try await DeviceBench.with { bench in
            _ = try await bench.prepare("a")
            try bench.endPods()
            try Subprocess.run(["dd", "if=/dev/zero", "of=\(bench.device)", "bs=1M", "count=80", "conv=fsync"])
            if isFormatted { try Subprocess.run(["mkfs.ext4", "-q", bench.device]) }
            // Only a mount shows that a file system has no files, and a mount writes its time into the superblock.
            let look = isFormatted ? ["blkid", "-p"] : ["cksum"]
            #expect(try await bench.refusal(look: look).contains("tern volume accept-loss default/c"))
            let claim = try #require(bench.client.object(.persistentVolumeClaims, "default", "c"))
            var volume = try #require(bench.client.object(.persistentVolumes, "", "pv"))
            volume["metadata", "annotations", EmptyStart.annotation] = EmptyStart.permission(for: claim).map {
                .string($0)
            }
            bench.client.put(.persistentVolumes, volume)
            try Files.write("new", to: try await bench.prepare("a").path + "/file")
        }
    }

    @Test(.enabled(if: Subprocess.find("mkfs.xfs") != nil, "needs mkfs.xfs"))
    func `a file system grows with its PersistentVolume, and the claim says so only then`() async throws {
        try await DeviceBench.with(["local": ["fsType": "xfs"]], size: "320M") { bench in
            let ready = try await bench.prepare("a")
            let blocks = { try Int(Subprocess.run(["stat", "-f", "--printf", "%b", ready.path])) ?? 0 }
            let before = try blocks()
            try Subprocess.run(["truncate", "-s", "400M", bench.root + "/image"])
            try Subprocess.run(["losetup", "--set-capacity", bench.device])
            bench.fill(["local": ["fsType": "xfs"], "capacity": ["storage": "400Mi"]])
            let expand = { (programs: ProgramRunner, isReadOnly: Bool) in
                let volume: JSON = ["persistentVolumeClaim": ["claimName": "c", "readOnly": .bool(isReadOnly)]]
                let pod: JSON = ["metadata": ["namespace": "default", "uid": "a"], "spec": ["volumes": [volume]]]
                let errors = await ClaimedVolumes(
                    rootDirectory: bench.root + "/lib", client: bench.client, programs: programs
                ).expandVolumes(of: pod)
                let claim = try await bench.client.get(.persistentVolumeClaims, namespace: "default", name: "c")
                return errors.map(\.eventReason) + [claim["status", "capacity", "storage"]?.string]
            }
            #expect(try await expand(.ofThisMachine, true) == ["320Mi"])
            #expect(try await expand(.none, false) == ["VolumeResizeFailed", "320Mi"])
            #expect(try blocks() == before)
            #expect(try await expand(.ofThisMachine, false) == ["400Mi"])
            #expect(try blocks() > before)
        }
    }

    @Test func `the end of a pod unmounts its device and leaves the files`() async throws {
        try await DeviceBench.with { bench in
            let ready = try await bench.prepare("a")
            try Files.write("kept", to: ready.path + "/file")
            let client = bench.client
            let files = VolumeFiles(
                objects: ObjectCache(client: client), tokens: TokenSource(client: client),
                bundles: TrustBundles(client: client),
                certificates: PodCertificates(client: client, nodeName: "n") { _, _, _ in })
            try PodVolumes(rootDirectory: bench.root + "/lib", client: client, files: files).tearDown(uid: "a")
            #expect(try bench.mounts() == [])
            let later = try await bench.prepare("b", isReadOnly: true)
            #expect(try Files.text(later.path + "/file") == "kept")
            #expect(throws: FileError.self) { try Files.write("new", to: later.path + "/file") }
        }
    }

    @Test(arguments: [0, 70 << 20, (80 << 20) - 1])
    func `a device with one byte of unknown data is not formatted`(offset: Int) async throws {
        try await DeviceBench.with { bench in
            let write = "printf x | dd of=\(bench.device) bs=1 seek=\(offset) conv=notrunc,fsync"
            try Subprocess.run(["sh", "-c", write])
            let message = try await bench.refusal()
            #expect(message.contains("has data but no known file system"))
        }
    }

    @Test func `a device with another file system is neither formatted nor mounted`() async throws {
        try await DeviceBench.with(["local": ["fsType": "xfs"]]) { bench in
            try Subprocess.run(["mkfs.ext4", "-q", bench.device])
            let message = try await bench.refusal()
            #expect(message.contains("contains ext4, but the volume's fsType is xfs"))
        }
    }

    @Test func `an empty device is not formatted for a reader, or while another program has it`() async throws {
        try await DeviceBench.with { bench in
            let message = try await bench.refusal(isReadOnly: true)
            #expect(message.contains("read-only"))
            let held = open(bench.device, O_RDONLY | O_EXCL | O_CLOEXEC)
            try #require(held >= 0)
            defer { close(held) }
            let busy = try await bench.refusal()
            #expect(busy.contains("mount failed"))
        }
    }

    @Test func `a raw volume becomes a device of the container, and cannot be mounted`() async throws {
        try await DeviceBench.with(["volumeMode": "Block"]) { bench in
            let ready = ["data": try await bench.prepare("a")]
            let container: JSON = ["name": "c", "volumeDevices": [["name": "data", "devicePath": "/dev/disk"]]]
            #expect(try VolumeMounts.devices(container, volumes: ready).map(\.host) == [bench.device])
            #expect(try bench.mounts() == [])
            #expect(try Files.read(bench.device, limit: 4096).allSatisfy { $0 == 0 })
            let mounting: JSON = ["name": "c", "volumeMounts": [["name": "data", "mountPath": "/data"]]]
            #expect(throws: (any Error).self) {
                try VolumeMounts(podDirectory: bench.root).mounts(mounting, volumes: ready, environment: [])
            }
        }
    }
}
