// Prepares the volumes behind PersistentVolumeClaims: CSI volumes, local directories and block devices, and NFS shares.
// A directory of the built-in provisioner is created for its first pod; others must exist. Sizes are not enforced, so a
// directory can fill its disk.
import API
import Glibc
import NodeHost
import System

package struct ClaimedVolumes {
    private let rootDirectory: String
    private let client: any ObjectClient
    /// Handles the volumes of CSI drivers; nil if they are not supported.
    private let drivers: DriverVolumes?
    private let programs: ProgramRunner
    /// Mounts a directory of an NFS server with these options.
    private let mountShare: (JSON, [String]) async throws -> ReadyVolume
    private let uses: LocalVolumeUses
    /// Serializes the `fsGroup` changes of a volume.
    private static let turns = Turns()

    package init(
        rootDirectory: String, client: any ObjectClient, drivers: DriverVolumes? = nil,
        programs: ProgramRunner = .none,
        mountShare: @escaping (JSON, [String]) async throws -> ReadyVolume = { _, _ in
            throw VolumeError("directories of NFS servers are not supported here")
        }
    ) {
        self.rootDirectory = rootDirectory
        self.client = client
        self.drivers = drivers
        self.programs = programs
        self.mountShare = mountShare
        uses = LocalVolumeUses(rootDirectory: rootDirectory)
    }

    /// Returns the name of the claim behind a `persistentVolumeClaim` or `ephemeral` volume; nil for other volumes.
    package static func claimName(_ volume: JSON, of pod: JSON) -> String? {
        if let claim = volume["persistentVolumeClaim"] { return claim["claimName"]?.string ?? "" }
        return volume["ephemeral"] == nil ? nil : "\(pod.name)-\(volume["name"]?.string ?? "")"
    }

    package func prepare(
        _ volume: JSON, claim name: String, _ pod: JSON, group: gid_t?
    ) async throws -> ReadyVolume {
        let claim = try await client.get(.persistentVolumeClaims, namespace: pod.namespace, name: name)
        if volume["ephemeral"] != nil, claim.controllerReference?["uid"]?.string != pod.uid {
            throw VolumeError("PVC \(pod.namespace)/\(name) was not created for pod \(pod.namespace)/\(pod.name)")
        }
        guard claim["status", "phase"] == "Bound", let volumeName = claim["spec", "volumeName"]?.string?.nonEmpty else {
            throw VolumeError("persistentvolumeclaim \"\(name)\" is not bound")
        }
        let bound = try await client.get(.persistentVolumes, namespace: nil, name: volumeName)
        guard bound["spec", "claimRef", "uid"]?.string == claim.uid else {
            throw VolumeError("volume \"\(volumeName)\" belongs to another claim")
        }
        let isReadOnly = volume["persistentVolumeClaim", "readOnly"]?.bool ?? false
        if let drivers, let found = DriverVolume(persistent: bound, isReadOnly: isReadOnly) {
            return try await drivers.mount(found, claim: name, for: pod, group: group)
        }
        if let share = bound["spec", "nfs"] {
            let options = (bound["spec", "mountOptions"]?.elements ?? []).compactMap(\.string)
            var ready = try await mountShare(share, options)
            ready.isReadOnly = ready.isReadOnly || isReadOnly
            return ready
        }
        if bound["spec", "volumeMode"] == "Block" { return try await rawDevice(of: bound, isReadOnly: isReadOnly) }
        let path = try await path(of: bound, for: pod.uid, group, isReadOnly: isReadOnly)
        if bound["spec", "local"] != nil && !isProvisioned(bound) {
            try await own(path, bound.name, pod, isReadOnly ? nil : group)
        }
        return ReadyVolume(path: path, isReadOnly: isReadOnly, isOwn: false)
    }

    /// Whether Tern's built-in provisioner created the PersistentVolume.
    private func isProvisioned(_ volume: JSON) -> Bool {
        volume.annotations["pv.kubernetes.io/provisioned-by"] == LocalStorage.provisioner
    }

    private func rawDevice(of volume: JSON, isReadOnly: Bool) async throws -> ReadyVolume {
        guard let local = volume["spec", "local", "path"]?.string else {
            throw VolumeError("a raw block volume must have the type local or csi: \(volume.name)")
        }
        guard let device = try await LocalDevice.find(local) else {
            throw VolumeError("\(local) of the raw block volume \(volume.name) is not a block device")
        }
        var ready = ReadyVolume(path: device, isReadOnly: isReadOnly, isOwn: false)
        ready.isDevice = true
        return ready
    }

    private func path(of volume: JSON, for uid: String, _ group: gid_t?, isReadOnly: Bool) async throws -> String {
        if isProvisioned(volume) {
            let path = try LocalVolumeKeeper.path(volume.name, below: rootDirectory)
            // Record the use first, so that the directory is not deleted before the pod's containers have stopped.
            try uses.begin(volume.name, by: uid)
            return try await TimedFileOperation.run("mkdir", path) { [rootDirectory] in
                LocalVolumeKeeper.closeFolder(below: rootDirectory)
                return try Self.make(path, group)
            }
        }
        if let host = volume["spec", "hostPath"] { return try await PodVolumes.checked(host) }
        if let local = volume["spec", "local", "path"] {
            guard let device = try await LocalDevice.find(local.string ?? "") else {
                return try await PodVolumes.checked(["path": local, "type": "Directory"])
            }
            let path = "\(rootDirectory)/pods/\(uid)/volumes/kubernetes.io~local-device/\(volume.name)"
            try await LocalDevice(device, spec: volume["spec"] ?? .null, programs: programs)
                .mount(at: path, isReadOnly: isReadOnly)
            return path
        }
        throw VolumeError("this kind of persistent volume is not supported: \(volume.name)")
    }

    /// Records the pod as a user of a local volume, and applies its `fsGroup` if it is the only user. A volume that
    /// another pod already uses keeps its ownership.
    private func own(_ path: String, _ volume: String, _ pod: JSON, _ group: gid_t?) async throws {
        guard let group else { return try uses.begin(volume, by: pod.uid) }
        try await Self.turns.pass("\(rootDirectory) \(volume)") { [uses] in
            guard try uses.beginOwning(volume, by: pod.uid) else { return }
            try await VolumeOwnership.setGroup(
                path, to: group,
                unlessRootHasIt: pod["spec", "securityContext", "fsGroupChangePolicy"] == "OnRootMismatch")
            try uses.endOwning(volume, by: pod.uid)
        }
    }

    /// Creates a volume's directory. It is world-writable, because the users that its pods run as are not known. An
    /// existing directory keeps its mode, which a pod may have changed.
    private static func make(_ path: String, _ group: gid_t?) throws(FileError) -> String {
        if Files.isRealDirectory(path) { return path }
        let new = path + ".new"
        try Files.makeDirectory(Files.parent(of: path), mode: 0o700)
        try Files.makeDirectory(new, exactMode: 0o700)
        if let group { try Files.changeOwner(new, group: group) }
        try Files.changeMode(new, group == nil ? 0o777 : 0o2777)
        try Files.rename(new, to: path)
        return path
    }
}
