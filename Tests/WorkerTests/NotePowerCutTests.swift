// The notes of a kubelet after a power cut: what it wrote down before it acted is there, whole. Those about volumes of
// drivers and about ResourceClaims are tested with their drivers.
import API
import CRI
import Kubelet
import Logging
import PodStorage
import Pods
import System
import TestDisk
import Testing

extension LoopDisk {
    /// Those of the paths below it at which a whole note stands after a power cut.
    func notesAfterPowerCut(_ paths: [String]) throws -> [String] {
        try afterPowerCut {
            paths.filter { note in
                do { return try JSON.parse(try Files.read("\(path)/\(note)")).object != nil } catch { return false }
            }
        }
    }
}

@Suite(.enabled(if: LoopDisk.isPossible, "needs root, mkfs.ext4 and loop devices"), .timeLimit(.minutes(2)))
struct NotePowerCutTests {
    private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    /// The notes that are whole after a power cut that follows `write`, by their paths below the kubelet's root.
    private func whole(_ paths: [String], after write: (_ root: String) async throws -> Void) async throws -> [String] {
        var found: [String] = []
        try await inScratch { folder in
            let disk = try LoopDisk(folder)
            do { try await write(disk.path) } catch { Issue.record("\(error)") }
            found = try disk.notesAfterPowerCut(paths)
        }
        return found
    }

    @Test func `promised resources and ids of a pod outlive a power cut`() async throws {
        let notes = ["pods/u1/tern-pod.json", "pods/u1/userns"]
        let found = try await whole(notes) { root in
            try PodRecords(rootDirectory: root, nodeName: "n").write("u1", PodAllocation(testPod(["containers": []])))
            var (abilities, handler) = (RuntimeCapabilities(), HandlerCapabilities())
            handler.hasUserNamespaces = true
            abilities.handlers = [handler]
            let users = UserNamespaces(rootDirectory: root, ids: UserRanges.defaultPool, logger: logger)
            _ = try users.assign("u1", handler: "", abilities)
        }
        #expect(found == notes)
    }

    @Test func `processors and memory of a pod outlive a power cut`() async throws {
        let notes = ["cpu_manager_state", "memory_manager_state"]
        let found = try await whole(notes) { root in
            let amounts: JSON = ["cpu": "2", "memory": "64Mi"]
            let spec = PodSpec(
                testPod([
                    "containers": [
                        ["name": "c", "image": "i", "resources": ["requests": amounts, "limits": amounts]]
                    ]
                ]))
            let places = (0..<4).map { ($0, CPUTopology.Location(core: $0, socket: 0, node: 0)) }
            let processors = CPULedger(CPUTopology(Dictionary(uniqueKeysWithValues: places)), reserved: [0])
            try await ExclusiveCPUs(
                processors, rootDirectory: root, runtime: ActingRuntime(), nodeName: "n", logger: logger
            ).assign(spec)
            let memory = MemoryLedger(MachineMemory([0: ["memory": 1 << 30]]), reserved: [:])
            try MemoryManager(memory, rootDirectory: root, logger: logger).assign(spec, near: [:])
        }
        #expect(found == notes)
    }
}
