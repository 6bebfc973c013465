// The directories of CSI volumes on this machine, and the on-disk records beside them. A record is written before the
// first call to the driver, and deleted after the driver has released the volume. So a restarted kubelet finds
// everything that was begun. The paths match the Kubernetes kubelet's, because drivers' manifests mount them.
import API
import System

/// The on-disk record of a volume that is staged, or published to a pod.
struct DriverRecord: Sendable, Equatable {
    static let fileName = "vol_data.json"
    private static let bytesMax = 64 << 10

    /// The name of the PersistentVolume, or of an inline volume in its pod.
    var volume: String
    var driver: String
    /// The driver's ID for the volume (`volumeHandle`).
    var handle: String
    var node: String
    var isEphemeral: Bool
    /// The name of the VolumeAttachment; empty if the driver needs none.
    var attachment = ""
    /// Whether publishing is complete, including the change of ownership for `fsGroup`.
    var isPublished = false

    /// `isAttached` says that the driver requires a VolumeAttachment.
    init(_ volume: DriverVolume, node: String, isAttached: Bool) {
        (self.volume, driver, handle, isEphemeral) = (volume.name, volume.driver, volume.handle, volume.isEphemeral)
        self.node = node
        if isAttached {
            attachment = AttachedVolume.attachment(driver: driver, handle: handle, node: node)
        }
    }

    private init?(_ json: JSON) {
        guard let driver = json["driverName"]?.string?.nonEmpty, let handle = json["volumeHandle"]?.string?.nonEmpty,
            DriverPaths.isSafePathComponent(driver)
        else { return nil }
        (self.driver, self.handle) = (driver, handle)
        volume = json["specVolID"]?.string ?? ""
        node = json["nodeName"]?.string ?? ""
        attachment = json["attachmentID"]?.string ?? ""
        isEphemeral = json["volumeLifecycleMode"] == "Ephemeral"
        isPublished = json["published"] == "true"
    }

    /// The volume's name in the status of the Node.
    var key: String { AttachedVolume.name(driver: driver, handle: handle) }

    func write(to directory: String) throws(FileError) {
        let members = [
            "specVolID": volume, "driverName": driver, "volumeHandle": handle, "nodeName": node,
            "attachmentID": attachment, "volumeLifecycleMode": isEphemeral ? "Ephemeral" : "Persistent",
            "published": isPublished ? "true" : "false"
        ]
        try Files.makeDirectory(directory, mode: 0o750, isDurable: true)
        try Files.write(
            JSON(members).serialized(), to: directory + "/" + Self.fileName, mode: 0o600, isDurable: true)
    }

    /// Reads the record in a directory; nil if there is none. An unreadable record is an error, because its volume may
    /// be mounted.
    static func read(_ directory: String) throws -> DriverRecord? {
        let path = directory + "/" + fileName
        guard Files.exists(path) else { return nil }
        guard let record = DriverRecord(try JSON.parse(try Files.read(path, limit: bytesMax))) else {
            throw VolumeError("\(path) is not a valid volume record")
        }
        return record
    }
}

/// The directory layout of CSI volumes below the kubelet's root directory.
struct DriverPaths: Sendable {
    let root: String
    private static let plugin = "kubernetes.io~csi"

    /// Whether an untrusted name is safe to use as a single path component.
    static func isSafePathComponent(_ name: String) -> Bool { AtomicWriter.isSafe(name) && !name.contains(byte: "/") }

    /// The directory in which a volume is published to a pod. The mount point is its subdirectory `mount`.
    func published(_ volume: DriverVolume, to uid: String) -> String {
        "\(root)/pods/\(uid)/\(volume.capability.isBlock ? "volumeDevices" : "volumes")/\(Self.plugin)/\(volume.name)"
    }

    /// The directory in which a volume is staged for all pods. The mount point is its subdirectory `globalmount`.
    func staged(_ driver: String, _ handle: String) -> String {
        "\(root)/plugins/kubernetes.io/csi/\(driver)/\(NameHash.hex(handle))"
    }

    /// The directory that has the bind mounts of a pod's subPaths.
    func subPaths(of uid: String) -> String { "\(root)/pods/\(uid)/volume-subpaths" }

    /// Lists the directories and records of a pod's volumes. If a record is unreadable, the volume's staging record is
    /// used instead, or nil if that is missing too. Throws if the list may be incomplete.
    func published(
        to uid: String, on node: String, onUnreadable: (any Error) -> Void
    ) throws -> [(directory: String, record: DriverRecord?)] {
        try ["volumes", "volumeDevices"].flatMap { kind -> [(directory: String, record: DriverRecord?)] in
            let base = "\(root)/pods/\(uid)/\(kind)/\(Self.plugin)"
            return try Files.listIfPresent(base).compactMap { name -> (directory: String, record: DriverRecord?)? in
                let directory = "\(base)/\(name)"
                do {
                    guard let record = try DriverRecord.read(directory) else { return nil }
                    return (directory, record)
                } catch let error as FileError where error.isShortage {
                    throw error
                } catch {
                    onUnreadable(error)
                    return (directory, staged(on: node) { _ in }.first { $0.record.volume == name }?.record)
                }
            }
        }
    }

    /// Lists the directories and records of the volumes that the kubelet of `node` staged. Other records are skipped,
    /// because they may belong to another kubelet.
    func staged(on node: String, onUnreadable: (any Error) -> Void) -> [(directory: String, record: DriverRecord)] {
        let base = root + "/plugins/kubernetes.io/csi"
        return Files.names(in: base).flatMap { driver in
            Files.names(in: "\(base)/\(driver)").compactMap { name in
                let directory = "\(base)/\(driver)/\(name)"
                do {
                    guard let record = try DriverRecord.read(directory), record.node == node else { return nil }
                    return (directory, record)
                } catch {
                    onUnreadable(error)
                    return nil
                }
            }
        }
    }

    /// Unmounts anything that a driver left in a volume's directory, and removes the directory.
    static func unmountAndRemove(_ directory: String) throws(FileError) {
        for path in try Files.mountPoints(below: directory).reversed() { try Files.unmount(path) }
        try Files.removeTree(directory)
    }
}
