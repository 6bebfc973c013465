// A small file in each pod's directory that marks the pod as this kubelet's, and records the resources allocated to it.
// It survives restarts. Another kubelet may share the root directory, so a directory without this record is never
// touched.
import API
import Pods
import System

package struct PodRecords: Sendable {
    package static let fileName = "tern-pod.json"
    private static let bytesMax = 1 << 20

    private let podsDirectory: String
    private let nodeName: String

    package init(rootDirectory: String, nodeName: String) {
        podsDirectory = rootDirectory + "/pods"
        self.nodeName = nodeName
    }

    private func path(_ uid: String) -> String { "\(podsDirectory)/\(uid)/\(Self.fileName)" }

    /// Saves a pod's allocation, unless the record already has the same content.
    package func write(_ uid: String, _ allocation: PodAllocation) throws(FileError) {
        var record = allocation.json
        record["node"] = .string(nodeName)
        let bytes = record.serialized()
        let path = path(uid)
        if Files.exists(path), try Files.read(path, limit: Self.bytesMax) == bytes { return }
        try Files.makeDirectory(Files.parent(of: path), mode: 0o750, isDurable: true)
        try Files.write(bytes, to: path, mode: 0o600, isDurable: true)
    }

    /// Returns the allocations of all pods, by UID. An unreadable record is skipped, so that pod's spec is used
    /// instead.
    package func read() throws(FileError) -> [String: PodAllocation] {
        var allocations: [String: PodAllocation] = [:]
        for uid in try uids() {
            guard let record = readRecord(uid), let allocation = PodAllocation(json: record) else { continue }
            allocations[uid] = allocation
        }
        return allocations
    }

    /// Returns the UIDs of the pods whose directory has a record of this node.
    package func uids() throws(FileError) -> [String] {
        guard Files.isDirectory(podsDirectory) else { return [] }
        return try Files.list(podsDirectory).filter { readRecord($0)?["node"]?.string == nodeName }
    }

    /// A pod's record; nil if it is missing or damaged, so that a damaged one does not hide those of other pods.
    private func readRecord(_ uid: String) -> JSON? {
        do { return try JSON.parse(try Files.read(path(uid), limit: Self.bytesMax)) } catch { return nil }
    }
}
