// A subPath of a ConfigMap volume that changes while a container starts.
import API
import CRI
import PodStorage
import System
import TestSupport
import Testing

private func write(_ turn: Int64, to volume: String) throws {
    let file = ProjectedFile(bytes: Array("turn \(turn)".utf8), mode: 0o644)
    try AtomicWriter.write(["key": file, "folder/key": file], to: volume, group: nil, stamp: turn)
}

private func versions(in volume: String) throws -> [String] {
    try Files.list(volume).filter { $0.hasPrefix("..") && $0 != "..data" }.sorted()
}

struct SubPathVersionTests {
    @Test(
        .enabled(if: Abilities.canMakeHosts, "needs root"), arguments: ["key", "./folder/key", "..data/key", "folder"])
    func `the runtime can mount a subPath after its ConfigMap has changed`(subPath: String) async throws {
        try await inScratch { root in
            let (volume, target, pins) = (root + "/volume", root + "/target", VersionPins())
            try Files.makeDirectory(volume)
            try write(1, to: volume)
            let container: JSON = [
                "name": "c", "volumeMounts": [["name": "v", "mountPath": "/x", "subPath": .string(subPath)]]
            ]
            let mounts = try VolumeMounts(podDirectory: root + "/pod", pins: pins)
                .mounts(container, volumes: ["v": ReadyVolume(path: volume)], environment: [])
            for turn: Int64 in 2...4 { try write(turn, to: volume) }
            if subPath == "folder" { try Files.makeDirectory(target) } else { try Files.write("", to: target) }
            try Files.bindMount(try #require(mounts.first?.hostPath), at: target)
            #expect(try Files.text(subPath == "folder" ? target + "/key" : target) == "turn 1")
            #expect(try Files.text(volume + "/key") == "turn 4" && versions(in: volume) == ["..1", "..4"])
            try pins.release()
            #expect(try versions(in: volume) == ["..4"])
            for path in try Files.mountPoints(below: root).reversed() { try Files.unmount(path) }
        }
    }

    @Test func `a pinned file exists until the release, however the starts and the changes interleave`() async throws {
        try await inScratch { volume in
            try write(1, to: volume)
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask { for turn: Int64 in 2...300 { try write(turn, to: volume) } }
                for _ in 0..<2 {
                    group.addTask {
                        for _ in 0..<1000 {
                            let pins = VersionPins()
                            let path = try pins.pinning("key", in: try TenantDirectory(volume))
                            #expect(try Files.text("\(volume)/\(path)").hasPrefix("turn "))
                            try pins.release()
                        }
                    }
                }
                try await group.waitForAll()
            }
            #expect(try versions(in: volume) == ["..300"])
        }
    }

    @Test func `a release removes nothing in a volume that only looks projected`() async throws {
        try await inScratch { volume in
            try write(1, to: volume)
            let (pins, directory) = (VersionPins(), try TenantDirectory(volume))
            #expect(try pins.pinning("key", in: directory) == "..1/key")
            try directory.link("..2", at: "..data")
            try pins.release()
            #expect(try versions(in: volume) == ["..1"])
        }
    }
}
