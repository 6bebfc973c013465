// Computes the volume mounts of one container. A subPath is opened without following links out of its volume and is
// then bind-mounted, so that no container can swap it for a link between the check and the start.
import API
import CRI
import Glibc
import Pods
import System

package struct VolumeMounts: Sendable {
    package let podDirectory: String
    /// Whether the runtime supports recursive read-only mounts.
    private let supportsRecursiveReadOnly: Bool
    /// Keeps the files behind the subPaths of projected volumes. The caller releases it when the container has started.
    private let pins: VersionPins?

    package init(podDirectory: String, canRecurse: Bool = false, pins: VersionPins? = nil) {
        self.pins = pins
        self.podDirectory = podDirectory
        self.supportsRecursiveReadOnly = canRecurse
    }

    /// Whether the mount is recursively read-only. `name` is the volume's name, for the error message.
    private func isRecursive(_ mount: JSON, _ name: String) throws(ConfigurationError) -> Bool {
        switch mount["recursiveReadOnly"]?.string {
        case "IfPossible": return supportsRecursiveReadOnly
        case "Enabled":
            guard supportsRecursiveReadOnly else {
                throw ConfigurationError(
                    "volume \"\(name)\" requested recursive read-only mode, but it is not supported by the runtime")
            }
            return true
        default: return false
        }
    }

    /// Returns the mounts of one container. `volumes` has the pod's volumes by name. The call blocks on file system
    /// access. `environment` has the container's variables, for expanding `subPathExpr`.
    package func mounts(
        _ container: JSON, volumes: [String: ReadyVolume], environment: [EnvironmentVariable]
    ) throws(ConfigurationError) -> [ContainerMount] {
        var results: [ContainerMount] = []
        let variables = Dictionary(environment.map { ($0.name, $0.value) }, uniquingKeysWith: { $1 })
        for (i, mount) in (container["volumeMounts"]?.elements ?? []).enumerated() {
            let name = mount["name"]?.string ?? ""
            guard let volume = volumes[name] else {
                throw ConfigurationError(
                    "cannot find volume \"\(name)\" to mount into container \"\(container["name"]?.string ?? "")\"")
            }
            guard !volume.isDevice else {
                throw ConfigurationError("volume \(name) has volumeMode Block, but is specified in volumeMounts")
            }
            let expression = try Self.expanded(mount["subPathExpr"]?.string ?? "", variables)
            let subPath = mount["subPath"]?.string?.nonEmpty ?? expression.nonEmpty
            var result = ContainerMount(
                containerPath: ContainerPath.absolute(mount["mountPath"]?.string ?? ""), hostPath: volume.path,
                isReadOnly: volume.isReadOnly || (mount["readOnly"]?.bool ?? false))
            result.isRelabelled = volume.isRelabelled && Self.hasSELinux
            result.isReadOnlyRecursively = try isRecursive(mount, name)
            // For an image volume that the runtime mounts itself, the runtime also resolves the subPath.
            if !volume.image.isEmpty {
                (result.image, result.imageSubPath) = (volume.image, subPath ?? "")
            } else if let subPath {
                // In an immutable volume a missing subPath cannot appear later, so the failure gets a different reason.
                let reason = volume.isImmutable ? "CreateContainerError" : ConfigurationError.reasonDefault
                do throws(ConfigurationError) {
                    result.hostPath = try bindSubPath(volume.path, subPath, name, container["name"]?.string ?? "", i)
                } catch { throw ConfigurationError(error.message, reason: reason) }
            }
            switch mount["mountPropagation"]?.string {
            case "HostToContainer": result.propagation = .hostToContainer
            case "Bidirectional": result.propagation = .bidirectional
            default: break
            }
            results.append(result)
        }
        return results
    }

    /// Expands a `subPathExpr`. An empty or unknown variable is an error: it would give the container the directories
    /// of others.
    private static func expanded(
        _ expression: String, _ variables: [String: String]
    ) throws(ConfigurationError) -> String {
        var missing: Set<String> = []
        var expansion: Expansion = Expansion()
        let path: String = try expansion.expand(expression) { name in
            if variables[name, default: ""].isEmpty { missing.insert(name) }
            return variables[name]
        }
        guard missing.isEmpty else {
            throw ConfigurationError("missing value for \(missing.sorted().joined(separator: ", "))")
        }
        return path
    }

    /// The paths inside each volume at which containers mount other volumes, by the volume's name.
    static func nestedMountPoints(_ pod: JSON) -> [String: Set<String>] {
        let containers: [JSON] = ["initContainers", "containers", "ephemeralContainers"].flatMap {
            pod["spec", $0]?.elements ?? []
        }
        var found: [String: Set<String>] = [:]
        for container in containers {
            let mounts: [JSON] = container["volumeMounts"]?.elements ?? []
            var byPath: [[String]: JSON] = [:]
            for mount in mounts { byPath[ContainerPath.cleaned(mount["mountPath"]?.string ?? "").pathSteps] = mount }
            for path in byPath.keys {
                // Only the nearest mount above a path holds its mount point.
                let depths = (0..<min(path.count, nestingDepthMax)).reversed()
                guard let depth = depths.first(where: { byPath[Array(path.prefix($0))] != nil }),
                    let outer = byPath[Array(path.prefix(depth))], let name = outer["name"]?.string,
                    outer["subPath"] == nil, outer["subPathExpr"] == nil
                else { continue }
                found[name, default: []].insert(path.dropFirst(depth).joined(separator: "/"))
            }
        }
        return found
    }

    /// A volume that is mounted deeper than this gets no mount points.
    private static let nestingDepthMax: Int = 32

    /// The mount of a file that the kubelet has written for the pod.
    package static func managedFile(_ file: String, at path: String) -> ContainerMount {
        var mount = ContainerMount(containerPath: path, hostPath: file)
        mount.isRelabelled = hasSELinux
        return mount
    }

    /// Returns the raw block devices of one container (`volumeDevices`).
    package static func devices(
        _ container: JSON, volumes: [String: ReadyVolume]
    ) throws(ConfigurationError) -> [(container: String, host: String, permissions: String)] {
        var results: [(container: String, host: String, permissions: String)] = []
        for device in container["volumeDevices"]?.elements ?? [] {
            let name = device["name"]?.string ?? ""
            guard let volume = volumes[name], volume.isDevice else {
                throw ConfigurationError(
                    "cannot find volume \"\(name)\" to pass into container \"\(container["name"]?.string ?? "")\"")
            }
            // The cgroup permissions are: r for read, w for write and m for mknod.
            results.append((device["devicePath"]?.string ?? "", volume.path, volume.isReadOnly ? "r" : "mrw"))
        }
        return results
    }

    private static let hasSELinux = Files.exists("/sys/fs/selinux/enforce")

    /// Bind-mounts a subPath of the volume under the pod's directory, and returns the path of that mount. `volume` is
    /// the volume's path on the machine, and `name` its name. `index` is the position in the container's
    /// `volumeMounts`.
    private func bindSubPath(
        _ volume: String, _ subPath: String, _ name: String, _ container: String, _ index: Int
    )
        throws(ConfigurationError) -> String
    {
        let parts = subPath.pathSteps
        guard !subPath.hasPrefix(bytes: "/"), !parts.contains("..") else {
            throw ConfigurationError("subPath \"\(subPath)\" must be a relative path without '..'")
        }
        do throws(FileError) {
            let root = try TenantDirectory(volume)
            let path = try pins?.pinning(subPath, in: root) ?? subPath
            // Missing directories get the volume's mode, so that a user who may write to the volume may write here too.
            let file = try root.open(path, making: mode_t(root.status?.permissions ?? 0o750))
            return try bind(file, "\(podDirectory)/volume-subpaths/\(name)/\(container)/\(index)")
        } catch {
            throw ConfigurationError(
                "failed to prepare subPath for volumeMount \"\(name)\" of container \"\(container)\": \(error)")
        }
    }

    /// The text of a regular file in a volume; nil if there is none. An absolute path begins at the volume.
    package static func text(_ path: String, in volume: String) throws(FileError) -> String? {
        guard !path.pathSteps.contains("..") else { return nil }
        do throws(FileError) {
            let bytes = try TenantDirectory(volume).read(path, limit: EnvironmentFile.bytesMax)
            return String(decoding: bytes, as: UTF8.self)
        } catch {
            if error.isMissing { return nil }
            throw error
        }
    }

    /// Bind-mounts the open file at `target`, and returns `target`. It uses the descriptor (`pinnedPath` is
    /// `/proc/self/fd/<n>`), so a path that has changed meanwhile has no effect.
    private func bind(_ file: OpenFile, _ target: String) throws(FileError) -> String {
        try Files.makeDirectory(Files.parent(of: target))
        if Files.exists(target) { try Files.unmount(target) }
        if file.status?.isDirectory == true {
            try Files.makeDirectory(target)
        } else if !Files.exists(target) {
            try Files.writeInPlace([], to: target)
        }
        try Files.bindMount(file.pinnedPath, at: target)
        return target
    }
}
