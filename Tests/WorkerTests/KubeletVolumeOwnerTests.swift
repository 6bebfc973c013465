// Owners and access rights of the files in a pod's volumes. Needs root: volumes are mounted and given to users.
import API
import CRI
import Glibc
import Kubelet
import PodStorage
import Pods
import System
import TestSupport
import Testing

private func mode(_ path: String) -> UInt32? { Files.status(path)?.permissions }

@Suite(.enabled(if: Abilities.canMakeHosts, "needs root"))
struct KubeletVolumeOwnerTests {
    private func prepared(
        _ bench: ExecutorBench, _ volumes: JSON, _ security: JSON = [:], container: JSON = [:]
    ) async throws -> [String: ReadyVolume] {
        var own: JSON = ["name": "c", "image": "img"]
        own["securityContext"] = container
        let pod = testPod(["containers": [own], "volumes": volumes, "securityContext": security])
        return try await bench.executor.volumes.prepare(pod, PodFacts())
    }

    @Test func `a projected volume has the mount points of the volumes inside it`() async throws {
        try await ExecutorBench.with { bench in
            let mounts: JSON = [
                ["name": "outer", "mountPath": "/etc/app/"], ["name": "inner", "mountPath": "/etc/app/a/b"],
                ["name": "inner", "mountPath": "/etc/app/a/b/c"], ["name": "inner", "mountPath": "/etc/apple"]
            ]
            let volumes: JSON = [
                ["name": "outer", "projected": ["sources": [[:]]]], ["name": "inner", "emptyDir": [:]]
            ]
            let pod: JSON = testPod(["containers": [["name": "c", "volumeMounts": mounts]], "volumes": volumes])
            let ready: [String: ReadyVolume] = try await bench.executor.volumes.prepare(pod, PodFacts())
            let path: String = try #require(ready["outer"]?.path)
            #expect(try Files.list(path).filter { !$0.hasPrefix("..") } == ["a"])
            #expect(try Files.list(path + "/a/b").isEmpty)
        }
    }

    @Test func `a volume whose files cannot be written leaves nothing`() async throws {
        try await ExecutorBench.with { bench in
            let field: JSON = ["fieldPath": "metadata.name"]
            let items: JSON = [["path": "a", "fieldRef": field], ["path": "a/b", "fieldRef": field]]
            let volumes: JSON = [["name": "v", "downwardAPI": ["items": items]]]
            await #expect(throws: VolumeError.self) { try await prepared(bench, volumes) }
            #expect(!Files.exists(bench.root + "/lib/pods/u1/volumes/kubernetes.io~downward-api/v"))
        }
    }

    @Test func `a restarted kubelet leaves the mode of an emptyDir as the pod set it`() async throws {
        try await ExecutorBench.with { bench in
            let volumes: JSON = [
                ["name": "data", "emptyDir": [:]], ["name": "memory", "emptyDir": ["medium": "Memory"]]
            ]
            let ready = try await prepared(bench, volumes, ["fsGroup": 70])
            for (name, first) in [("data", 0o2777), ("memory", 0o3777)] as [(String, UInt32)] {
                let path = try #require(ready[name]?.path)
                #expect(mode(path) == first)
                #expect(Files.status(path)?.group == 70)
                try Files.changeMode(path, 0o700)
            }
            let again = try await prepared(bench, volumes, ["fsGroup": 70])
            for name in ["data", "memory"] { #expect(again[name].flatMap { mode($0.path) } == 0o700, "\(name)") }
        }
    }

    @Test func `a volume in memory has the smallest of its sizeLimit, the pod's limit and the node's memory`()
        async throws
    {
        let rows: [(limits: [String?], sizeLimit: String?, mebibytes: Int64)] = [
            (["64Mi"], nil, 64), (["64Mi"], "1Gi", 64), (["64Mi"], "8Mi", 8), (["64Mi"], "0", 64),
            (["64Mi", "32Mi"], nil, 96), (["64Mi", nil], nil, 512), ([nil], "1Gi", 512), (["1Gi"], nil, 512)
        ]
        var facts = PodFacts()
        facts.allocatableMemoryBytes = 512 << 20
        for row in rows {
            let containers = row.limits.enumerated().map { index, limit -> JSON in
                var container: JSON = ["name": .string("c\(index)"), "image": "img"]
                if let limit { container["resources"] = ["limits": ["memory": .string(limit)]] }
                return container
            }
            var empty: JSON = ["medium": "Memory"]
            if let size = row.sizeLimit { empty["sizeLimit"] = .string(size) }
            let pod = testPod(["containers": .array(containers), "volumes": [["name": "m", "emptyDir": empty]]])
            try await ExecutorBench.with { bench in
                let ready = try await bench.executor.volumes.prepare(pod, facts)
                var found = statvfs()
                try #require(statvfs(ready["m"]?.path ?? "", &found) == 0)
                #expect(Int64(found.f_blocks * found.f_frsize) == row.mebibytes << 20, "\(row)")
            }
        }
    }

    @Test func `a directory made for a subPath has the access rights of its volume`() async throws {
        try await ExecutorBench.with { bench in
            let ready = try await prepared(bench, [["name": "data", "emptyDir": [:]]])
            let container: JSON = [
                "name": "c", "volumeMounts": [["name": "data", "mountPath": "/x", "subPath": "a/b"]]
            ]
            let mounts = try VolumeMounts(podDirectory: bench.executor.volumes.podDirectory("u1")).mounts(
                container, volumes: ready, environment: [])
            let path = try #require(ready["data"]?.path)
            #expect(mode(path + "/a") == 0o777)
            #expect(mode(path + "/a/b") == 0o777)
            #expect(mounts.first.flatMap { mode($0.hostPath) } == 0o777)
        }
    }

    @Test func `volumes with content from the API are mounted read-only`() async throws {
        try await ExecutorBench.with { bench in
            bench.client.put(.configMaps, ["metadata": ["name": "m", "namespace": "default"], "data": ["k": "v"]])
            bench.client.put(.secrets, ["metadata": ["name": "s", "namespace": "default"], "data": ["k": "dg=="]])
            let volumes: JSON = [
                ["name": "map", "configMap": ["name": "m"]], ["name": "secret", "secret": ["secretName": "s"]],
                ["name": "token", "projected": ["sources": [["serviceAccountToken": ["path": "token"]]]]],
                ["name": "own", "emptyDir": [:]]
            ]
            let ready = try await prepared(bench, volumes)
            let names = ["map", "secret", "token", "own"]
            let container: JSON = [
                "name": "c",
                "volumeMounts": .array(names.map { ["name": .string($0), "mountPath": .string("/" + $0)] })
            ]
            let mounts = try VolumeMounts(podDirectory: bench.root).mounts(
                container, volumes: ready, environment: [])
            #expect(mounts.map(\.isReadOnly) == [true, true, true, false])
        }
    }

    @Test func `a token belongs to the pod's user and nobody else reads it`() async throws {
        let token: JSON = [["name": "t", "projected": ["sources": [["serviceAccountToken": ["path": "token"]]]]]]
        let rows: [(security: JSON, container: JSON, mode: UInt32, user: uid_t, group: gid_t)] = [
            ([:], [:], 0o644, 0, 0), (["runAsUser": 1000], [:], 0o600, 1000, 0),
            ([:], ["runAsUser": 1001], 0o600, 1001, 0), (["fsGroup": 70], [:], 0o640, 0, 70),
            (["runAsUser": 1000, "fsGroup": 70], [:], 0o640, 1000, 70)
        ]
        for row in rows {
            try await ExecutorBench.with { bench in
                let ready = try await prepared(bench, token, row.security, container: row.container)
                let path = try #require(ready["t"]?.path) + "/token"
                #expect(mode(path) == row.mode, "\(row.security.text)")
                #expect(Files.status(path)?.user == row.user, "\(row.security.text)")
                #expect(Files.status(path)?.group == row.group, "\(row.security.text)")
            }
        }
    }
}
