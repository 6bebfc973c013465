// Provides an image's files as a mount, for image volumes on runtimes that cannot mount images themselves. CRI has no
// call for this, so it uses containerd's own snapshot API on the same socket. Field numbers are those of
// `containerd.services.snapshots.v1`.
import API
import Protobuf

/// The arguments for mounting a snapshot (`containerd.types.Mount`).
package struct SnapshotMount: Sendable, Equatable, ProtobufMessage {
    package var type = ""
    package var source = ""
    package var options: [String] = []
    package init() {}

    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: type = try reader.string()
        case 2: source = try reader.string()
        case 4: options.append(try reader.string())
        default: break
        }
    }
}

extension RuntimeClient {
    private static let service = "/containerd.services.snapshots.v1.Snapshots/"
    /// The label that keeps containerd's garbage collector from removing an unused snapshot.
    private static let gcRootLabel = "containerd.io/gc.root"

    /// Creates a read-only snapshot of the image, and returns its mounts. `key` is the snapshot's name, which the
    /// caller chooses and later passes to `removeView`.
    package func viewImage(_ reference: String, key: String) async throws(RuntimeError) -> [SnapshotMount] {
        let parentSnapshot = try await chainID(of: reference)
        let snapshotter = try await snapshotter()
        // Calls `View`, which creates the snapshot on top of `parent`, or `Mounts`, which looks up an existing one. The
        // request of `Mounts` has no parent and no labels, so `parent` is empty for it.
        func mounts(_ method: String, parent: String) async throws(RuntimeError) -> [SnapshotMount] {
            var request = ProtobufWriter()
            request.string(1, snapshotter)
            request.string(2, key)
            if !parent.isEmpty {
                request.string(3, parent)
                request.stringMap(4, [Self.gcRootLabel: "tern"])
            }
            let response: RepeatedMessage<SnapshotMount> = try decode(
                try await call(Self.service + method, request.bytes, Self.callSeconds))
            return response.values
        }
        do throws(RuntimeError) {
            return try await mounts("View", parent: parentSnapshot)
        } catch {
            // Reuse the snapshot if an earlier attempt or a previous kubelet process has already created it.
            guard error.code == RuntimeErrorCode.alreadyExists else { throw error }
            return try await mounts("Mounts", parent: "")
        }
    }

    package func removeView(_ key: String) async throws(RuntimeError) {
        var request = ProtobufWriter()
        request.string(1, try await snapshotter())
        request.string(2, key)
        _ = try await call(Self.service + "Remove", request.bytes, Self.callSeconds)
    }

    /// Returns the image's chain ID, the name of the snapshot that holds its unpacked layers.
    private func chainID(of reference: String) async throws(RuntimeError) -> String {
        let response: RuntimeDetails = try decode(
            try await unary("ImageStatus", service: "ImageService") {
                $0.message(1) { $0.string(1, reference) }
                $0.bool(2, true)  // verbose
            })
        do throws(JSONError) {
            let details = try JSON.parse(Array((response.info["info"] ?? "{}").utf8))
            if let chain = details["chainID"]?.string?.nonEmpty { return chain }
        } catch {
            throw RuntimeError(code: RuntimeErrorCode.internalError, message: "details of image \(reference): \(error)")
        }
        throw RuntimeError(
            code: RuntimeErrorCode.unimplemented, message: "the runtime reports no chain ID for image \(reference)")
    }

    /// The snapshotter's name, taken from its directory: `.../io.containerd.snapshotter.v1.overlayfs`.
    private func snapshotter() async throws(RuntimeError) -> String {
        let mountpoint = try await imageFilesystems().first?.mountpoint ?? ""
        let prefix = "io.containerd.snapshotter.v1."
        let folder = mountpoint.split(separator: "/").last ?? ""
        return folder.hasPrefix(prefix) ? String(folder.dropFirst(prefix.count)) : "overlayfs"
    }
}
