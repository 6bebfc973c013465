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
    /// Runs the machine's programs, such as mkfs and mount.
    private let programs: ProgramRunner
    /// Mounts an NFS share. The arguments are the PersistentVolume's `spec.nfs`, the directory's name and the options.
    private let mountShare: (JSON, String, [String]) async throws -> ReadyVolume
    private let usage: LocalVolumeUsage
    /// Serializes the `fsGroup` changes of a volume.
    private static let turns = KeyedLock()

    package init(
        rootDirectory: String, client: any ObjectClient, drivers: DriverVolumes? = nil,
        programs: ProgramRunner = .none,
        mountShare: @escaping (JSON, String, [String]) async throws -> ReadyVolume = { _, _, _ in
            throw VolumeError("directories of NFS servers are not supported here")
        }
    ) {
        self.rootDirectory = rootDirectory
        self.client = client
        self.drivers = drivers
        self.programs = programs
        self.mountShare = mountShare
        usage = LocalVolumeUsage(rootDirectory: rootDirectory)
    }

    /// Returns the name of the claim behind a `persistentVolumeClaim` or `ephemeral` volume; nil for other volumes.
    package static func claimName(_ volume: JSON, of pod: JSON) -> String? {
        if let claim = volume["persistentVolumeClaim"] { return claim["claimName"]?.string ?? "" }
        return volume["ephemeral"] == nil ? nil : "\(pod.name)-\(volume["name"]?.string ?? "")"
    }

    /// Prepares the volume that is bound to the claim. `volume` is the entry in the pod's spec, `group` its `fsGroup`.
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
        let persistentVolume = try await client.get(.persistentVolumes, namespace: nil, name: volumeName)
        guard persistentVolume["spec", "claimRef", "uid"]?.string == claim.uid else {
            throw VolumeError("volume \"\(volumeName)\" belongs to another claim")
        }
        if persistentVolume["spec", "accessModes"] == ["ReadWriteOncePod"] { try await hold(volumeName, for: pod.uid) }
        let isReadOnly = volume["persistentVolumeClaim", "readOnly"]?.bool ?? false
        if let drivers, let driverVolume = DriverVolume(persistent: persistentVolume, isReadOnly: isReadOnly) {
            return try await drivers.mount(driverVolume, claim: name, for: pod, group: group)
        }
        if let share = persistentVolume["spec", "nfs"] {
            // The directory has the PersistentVolume's name, unless a volume of the pod may have taken that.
            let isTaken: Bool = pod["spec", "volumes"]?.elements.contains { $0["name"]?.string == volumeName } ?? false
            let directory: String = isTaken ? volume["name"]?.string ?? "" : volumeName
            var ready = try await mountShare(share, directory, Self.mountOptions(persistentVolume))
            ready.isReadOnly = ready.isReadOnly || isReadOnly
            return ready
        }
        if persistentVolume["spec", "volumeMode"] == "Block" {
            return try await rawDevice(of: persistentVolume, isReadOnly: isReadOnly)
        }
        let path = try await prepareDirectory(of: persistentVolume, for: pod.uid, group, isReadOnly: isReadOnly)
        if !isProvisioned(persistentVolume) {
            guard persistentVolume["spec", "local"] != nil else {
                return ReadyVolume(path: path, isReadOnly: isReadOnly, isRelabelled: false)
            }
            try await recordUseAndSetGroup(path, persistentVolume.name, pod, isReadOnly ? nil : group)
        }
        let isWritable: Bool = !isReadOnly && !Self.mountOptions(persistentVolume).contains("ro")
        let mounted: String = try await mount(path, of: persistentVolume, for: pod.uid)
        return ReadyVolume(path: mounted, isReadOnly: isReadOnly, isRelabelled: isWritable)
    }

    private static func mountOptions(_ volume: JSON) -> [String] {
        (volume["spec", "mountOptions"]?.elements ?? []).compactMap(\.string)
    }

    private func hold(_ volume: String, for uid: String) async throws {
        try await Self.turns.withLock("\(rootDirectory) \(volume)") { [usage] in
            guard try usage.addOnlyUser(volume, by: uid) else {
                throw VolumeError("volume uses the ReadWriteOncePod access mode and is already in use by another pod")
            }
        }
    }

    /// Mounts a local volume in the pod's directory. Returns the path for containers: that mount if it has options,
    /// and otherwise the directory itself, with the mounts inside it.
    private func mount(_ directory: String, of volume: JSON, for uid: String) async throws -> String {
        let path: String = usage.mountPoint(volume.name, of: uid)
        try await TimedFileOperation.run("mount", directory) { [usage] in
            if try !usage.isMounted(volume.name, for: uid) { try Files.bindMount(directory, at: path) }
            // Otherwise the pod's end would unmount what others have mounted inside the volume.
            guard Glibc.mount(nil, path, nil, UInt(MS_SLAVE), nil) == 0 else { throw FileError("mount", path) }
        }
        let options: [String] = Self.mountOptions(volume)
        guard !options.isEmpty, directory != deviceDirectory(volume, uid) else { return directory }
        let list: String = (["remount", "bind"] + options).joined(separator: ",")
        let outcome = try await programs.run(ProgramRunner.Call(["mount", "-o", list, "--", path], seconds: 110))
        guard outcome.status == 0 else { throw VolumeError("mount -o \(list) failed: \(outcome.errors)") }
        return path
    }

    private func devicesDirectory(_ uid: String) -> String { "\(rootDirectory)/pods/\(uid)/volume-devices" }
    private func deviceDirectory(_ volume: JSON, _ uid: String) -> String { "\(devicesDirectory(uid))/\(volume.name)" }

    /// Expands the pod's local volumes whose PersistentVolume has grown, and returns the errors. For a directory, only
    /// the claim's status changes.
    package func expandVolumes(of pod: JSON) async -> [VolumeError] {
        var errors: [VolumeError] = []
        for name in usage.volumes(of: pod.uid) {
            do { try await expandVolume(name, of: pod) } catch {
                errors.append(error as? VolumeError ?? VolumeError("volume \"\(name)\": \(error)"))
            }
        }
        return errors
    }

    private func expandVolume(_ name: String, of pod: JSON) async throws {
        let volume: JSON = try await client.get(.persistentVolumes, namespace: nil, name: name)
        guard !isProvisioned(volume), let claimName = volume["spec", "claimRef", "name"]?.string,
            let path = volume["spec", "local", "path"]?.string
        else { return }
        let claim: JSON = try await client.get(.persistentVolumeClaims, namespace: pod.namespace, name: claimName)
        let isWritten: Bool = (pod["spec", "volumes"]?.elements ?? []).contains {
            Self.claimName($0, of: pod) == claimName && $0["persistentVolumeClaim", "readOnly"] != true
        }
        guard isWritten, !Self.mountOptions(volume).contains("ro"),
            let size = NodeResize.grownSize(of: volume, claim)
        else { return }
        do {
            if let device = try await LocalDevice.find(path) {
                try await LocalDevice(device, spec: volume["spec"] ?? .null, programs: programs)
                    .expand(mountedAt: deviceDirectory(volume, pod.uid))
            }
        } catch {
            var failure: VolumeError = VolumeError(
                "volume \"\(name)\": \((error as? VolumeError)?.message ?? "\(error)")")
            failure.eventReason = "VolumeResizeFailed"
            throw failure
        }
        _ = try await client.patch(
            .persistentVolumeClaims, namespace: pod.namespace, name: claimName, subresource: "status", type: .merge,
            DriverVolumes.resizedStatusPatch(of: claim, to: size.quantity))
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
        var ready = ReadyVolume(path: device, isReadOnly: isReadOnly, isRelabelled: false)
        ready.isDevice = true
        return ready
    }

    /// Returns the directory of a provisioned, hostPath or local volume, after creating or mounting it if necessary.
    private func prepareDirectory(
        of volume: JSON, for uid: String, _ group: gid_t?, isReadOnly: Bool
    ) async throws -> String {
        if isProvisioned(volume) {
            let path = try LocalVolumeCleaner.path(volume.name, below: rootDirectory)
            // Record the use first, so that the directory is not deleted before the pod's containers have stopped.
            try usage.addUser(volume.name, by: uid)
            // The closure runs on its own thread, with a timeout. "mkdir" and `path` only label errors.
            return try await TimedFileOperation.run("mkdir", path) { [rootDirectory] in
                LocalVolumeCleaner.restrictParentDirectory(below: rootDirectory)
                return try Self.makeDirectory(path, group)
            }
        }
        if let host = volume["spec", "hostPath"] { return try await PodVolumes.validatedHostPath(host) }
        if let local = volume["spec", "local", "path"] {
            guard let device = try await LocalDevice.find(local.string ?? "") else {
                return try await PodVolumes.validatedHostPath(["path": local, "type": "Directory"])
            }
            let path = deviceDirectory(volume, uid)
            try await LocalDevice(device, spec: volume["spec"] ?? .null, programs: programs)
                .mount(at: path, isReadOnly: isReadOnly)
            return path
        }
        throw VolumeError("this kind of persistent volume is not supported: \(volume.name)")
    }

    /// Records the pod as a user of a local volume, and applies its `fsGroup` if it is the only user. A volume that
    /// another pod already uses keeps its ownership. `volume` is the PersistentVolume's name, and a nil `group` leaves
    /// the ownership unchanged.
    private func recordUseAndSetGroup(_ path: String, _ volume: String, _ pod: JSON, _ group: gid_t?) async throws {
        guard let group else { return try usage.addUser(volume, by: pod.uid) }
        try await Self.turns.withLock("\(rootDirectory) \(volume)") { [usage] in
            guard try usage.beginOwnershipChange(volume, by: pod.uid) else { return }
            try await VolumeOwnership.setGroup(
                path, to: group,
                skipIfRootMatches: pod["spec", "securityContext", "fsGroupChangePolicy"] == "OnRootMismatch")
            try usage.endOwnershipChange(volume, by: pod.uid)
        }
    }

    /// Creates a volume's directory. It is world-writable, because the users that its pods run as are not known. An
    /// existing directory keeps its mode, which a pod may have changed.
    private static func makeDirectory(_ path: String, _ group: gid_t?) throws(FileError) -> String {
        if Files.isRealDirectory(path) { return path }
        let temporaryPath = path + ".new"
        try Files.makeDirectory(Files.parent(of: path), mode: 0o700)
        try Files.makeDirectory(temporaryPath, exactMode: 0o700)
        if let group { try Files.changeOwner(temporaryPath, group: group) }
        try Files.changeMode(temporaryPath, group == nil ? 0o777 : 0o2777)
        try Files.rename(temporaryPath, to: path)
        return path
    }
}
