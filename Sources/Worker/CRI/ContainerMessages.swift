// CRI v1 messages about containers. Field numbers are those of runtime.v1.
import API
import Protobuf

/// Whether later mounts propagate between the host and the container (`runtime.v1.MountPropagation`).
package enum MountPropagation: Int32, Sendable {
    case none = 0
    case hostToContainer = 1
    case bidirectional = 2
}

package struct ContainerMount: Sendable, Equatable {
    package var containerPath: String
    package var hostPath: String
    package var isReadOnly = false
    package var propagation = MountPropagation.none
    /// Whether the runtime relabels the files with the container's SELinux label.
    package var isRelabelled = false
    /// Whether the mounts below a read-only mount are read-only too.
    package var isReadOnlyRecursively = false
    /// The ID mapping for an ID-mapped mount; nil if the pod has no user namespace.
    package var users: UserRange?
    /// An image to mount instead of `hostPath`.
    package var image = ""
    /// The directory of the image to mount; empty for the whole image.
    package var imageSubPath = ""
    package init(containerPath: String, hostPath: String, isReadOnly: Bool = false) {
        self.containerPath = containerPath
        self.hostPath = hostPath
        self.isReadOnly = isReadOnly
    }

    func write(_ writer: inout ProtobufWriter) {
        writer.string(1, containerPath)
        writer.string(2, hostPath)
        writer.bool(3, isReadOnly)
        writer.bool(4, isRelabelled)
        writer.int32(5, propagation.rawValue)
        if let users {
            writer.message(6) { users.write(&$0) }  // uidMappings
            writer.message(7) { users.write(&$0) }  // gidMappings
        }
        writer.bool(8, isReadOnlyRecursively)
        if !image.isEmpty { writer.message(9) { $0.string(1, image) } }
        writer.string(10, imageSubPath)
    }
}

/// The cgroup settings of a container or a pod. 0 leaves a value unchanged, and -1 removes a limit.
package struct ContainerResources: Sendable, Equatable, ProtobufMessage {
    package var cpuPeriod: Int64 = 0
    package var cpuQuota: Int64 = 0
    package var cpuShares: Int64 = 0
    package var memoryLimitBytes: Int64 = 0
    package var oomScoreAdjust: Int64 = 0
    /// The CPUs that the container may use, such as `0-3,8`; empty leaves them unchanged.
    package var cpuSet = ""
    /// The NUMA nodes from which the container gets memory, such as `0-1`; empty leaves them unchanged.
    package var memoryNodes = ""
    /// The huge page limits in bytes, by page size such as `2MB`.
    package var hugePages: [String: Int64] = [:]
    /// Values to write to cgroup v2 files, by file name (`unified` in CRI).
    package var files: [String: String] = [:]
    /// The process limit; 0 for no limit. Applies only to a pod's cgroup, which the kubelet creates itself.
    package var processesMax: Int64 = 0
    package init() {}

    func write(_ writer: inout ProtobufWriter) {
        writer.int64(1, cpuPeriod)
        writer.int64(2, cpuQuota)
        writer.int64(3, cpuShares)
        writer.int64(4, memoryLimitBytes)
        writer.int64(5, oomScoreAdjust)
        writer.string(6, cpuSet)
        writer.string(7, memoryNodes)
        for (size, bytes) in hugePages.sorted(by: { $0.key < $1.key }) {
            writer.message(8) {
                $0.string(1, size)
                $0.uint64(2, UInt64(max(0, bytes)))
            }
        }
        writer.stringMap(9, files)
    }

    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: cpuPeriod = try reader.int64()
        case 2: cpuQuota = try reader.int64()
        case 3: cpuShares = try reader.int64()
        case 4: memoryLimitBytes = try reader.int64()
        case 5: oomScoreAdjust = try reader.int64()
        default: break
        }
    }
}

/// An SELinux label (`runtime.v1.SELinuxOption`).
package struct SELinuxLabel: Sendable, Equatable {
    package var user = ""
    package var role = ""
    package var type = ""
    package var level = ""
    package init() {}

    func write(_ writer: inout ProtobufWriter) {
        writer.string(1, user)
        writer.string(2, role)
        writer.string(3, type)
        writer.string(4, level)
    }
}

package struct ContainerSecurity: Sendable, Equatable {
    package var addedCapabilities: [String] = []
    package var droppedCapabilities: [String] = []
    package var isPrivileged = false
    package var namespaces = NamespaceOptions()
    package var runAsUser: Int64?
    /// The image's user, if the image specifies it by name instead of by ID.
    package var runAsUsername = ""
    package var runAsGroup: Int64?
    package var isRootReadOnly = false
    package var supplementalGroups: [Int64] = []
    /// Whether the container gets only the listed groups, whatever the image says.
    package var hasStrictGroups = false
    package var noNewPrivileges = false
    package var maskedPaths: [String] = []
    package var readOnlyPaths: [String] = []
    package var seccomp: SecurityProfile?
    package var appArmor: SecurityProfile?
    package var seLinux: SELinuxLabel?
    package init() {}

    func write(_ writer: inout ProtobufWriter) {
        if !addedCapabilities.isEmpty || !droppedCapabilities.isEmpty {
            writer.message(1) {
                $0.strings(1, addedCapabilities)
                $0.strings(2, droppedCapabilities)
            }
        }
        writer.bool(2, isPrivileged)
        writer.message(3) { namespaces.write(&$0) }
        if let seLinux { writer.message(4) { seLinux.write(&$0) } }
        writer.wrapped(5, runAsUser)
        writer.string(6, runAsUsername)
        writer.bool(7, isRootReadOnly)
        writer.packed(8, supplementalGroups)
        writer.bool(17, hasStrictGroups)
        writer.bool(11, noNewPrivileges)
        writer.wrapped(12, runAsGroup)
        writer.strings(13, maskedPaths)
        writer.strings(14, readOnlyPaths)
        if let seccomp { writer.message(15) { seccomp.write(&$0) } }
        if let appArmor {
            // Also send the deprecated profile name, which is all that older runtimes read.
            writer.string(9, appArmor.legacyName)
            writer.message(16) { appArmor.write(&$0) }
        }
    }
}

package struct EnvironmentVariable: Sendable, Equatable {
    package var name: String
    package var value: String
    package init(_ name: String, _ value: String) {
        self.name = name
        self.value = value
    }
}

/// Everything the runtime needs to make a container (`runtime.v1.ContainerConfig`).
package struct ContainerConfig: Sendable, Equatable {
    package var name = ""
    package var attempt: UInt32 = 0
    package var image = ""
    /// The image name as written in the pod's spec. CRI-O uses it to select the signature policy.
    package var imageName = ""
    package var command: [String] = []
    package var arguments: [String] = []
    package var workingDirectory = ""
    package var environment: [EnvironmentVariable] = []
    package var mounts: [ContainerMount] = []
    package var devices: [(container: String, host: String, permissions: String)] = []
    package var labels: [String: String] = [:]
    package var annotations: [String: String] = [:]
    package var logPath = ""
    package var stdin = false
    package var stdinOnce = false
    package var tty = false
    package var resources = ContainerResources()
    package var security = ContainerSecurity()
    /// Device names in the notation of the Container Device Interface (CDI).
    package var namedDevices: [String] = []
    /// The signal that stops the container, by its number in CRI; 0 selects the image's.
    package var stopSignal: Int32 = 0
    package init() {}

    func write(_ writer: inout ProtobufWriter) {
        writer.message(1) {
            $0.string(1, name)
            $0.uint64(2, UInt64(attempt))
        }
        writer.message(2) {
            $0.string(1, image)
            $0.string(18, imageName)
        }
        writer.strings(3, command)
        writer.strings(4, arguments)
        writer.string(5, workingDirectory)
        for variable in environment {
            writer.message(6) {
                $0.string(1, variable.name)
                $0.string(2, variable.value)
            }
        }
        for mount in mounts { writer.message(7) { mount.write(&$0) } }
        for device in devices {
            writer.message(8) {
                $0.string(1, device.container)
                $0.string(2, device.host)
                $0.string(3, device.permissions)
            }
        }
        writer.stringMap(9, labels)
        writer.stringMap(10, annotations)
        writer.string(11, logPath)
        writer.bool(12, stdin)
        writer.bool(13, stdinOnce)
        writer.bool(14, tty)
        writer.message(15) {
            $0.message(1) { resources.write(&$0) }
            $0.message(2) { security.write(&$0) }
        }
        for name in namedDevices { writer.message(17) { $0.string(1, name) } }
        writer.int32(18, stopSignal)
    }

    /// Compares the encodings, because the tuples in `devices` prevent a synthesized `==`.
    package static func == (left: Self, right: Self) -> Bool { left.encoded == right.encoded }

    /// The message's bytes.
    package var encoded: [UInt8] {
        var writer = ProtobufWriter()
        write(&writer)
        return writer.bytes
    }
}

/// `runtime.v1.ContainerState`.
package enum ContainerState: Int64, Sendable, Equatable {
    case created = 0
    case running = 1
    case exited = 2
    case unknown = 3
}

struct ContainerMetadata: ProtobufMessage {
    var name = ""
    var attempt: UInt32 = 0
    mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: name = try reader.string()
        case 2: attempt = try UInt32(truncatingIfNeeded: reader.int64())
        default: break
        }
    }
}

/// A container as `ListContainers` returns it.
/// `attempt` is its restart count, and `createdAt` is in nanoseconds since 1970.
package struct ContainerEntry: Sendable, Equatable, ProtobufMessage {
    package var id = ""
    package var sandboxID = ""
    package var name = ""
    package var attempt: UInt32 = 0
    package var imageReference = ""
    package var state = ContainerState.created
    package var createdAt: Int64 = 0
    package var labels: [String: String] = [:]
    package var annotations: [String: String] = [:]
    package init() {}

    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: id = try reader.string()
        case 2: sandboxID = try reader.string()
        case 3:
            let metadata = try ContainerMetadata(proto: reader.slice())
            (name, attempt) = (metadata.name, metadata.attempt)
        case 5: imageReference = try reader.string()
        case 6: state = try ContainerState(rawValue: reader.int64()) ?? .unknown
        case 7: createdAt = try reader.int64()
        case 8: try labels.readEntry(&reader)
        case 9: try annotations.readEntry(&reader)
        default: break
        }
    }
}

/// `ContainerStatusResponse.status`. Times are nanoseconds since 1970.
package struct ContainerStatus: Sendable, Equatable, ProtobufMessage {
    package var id = ""
    /// The runtime's name, for `fullID`. It is not part of the response, so the caller sets it.
    package var runtime = "containerd"
    package var name = ""
    package var attempt: UInt32 = 0
    package var state = ContainerState.created
    package var createdAt: Int64 = 0
    package var startedAt: Int64 = 0
    package var finishedAt: Int64 = 0
    package var exitCode: Int32 = 0
    package var image = ""
    package var imageReference = ""
    package var reason = ""
    package var message = ""
    package var labels: [String: String] = [:]
    package var annotations: [String: String] = [:]
    package var logPath = ""
    /// The resources that the runtime has applied; nil if it does not report them.
    package var resources: ContainerResources?
    /// The container paths of the mounts that are recursively read-only.
    package var recursiveMounts: Set<String> = []
    /// The user and groups of the container's first process; nil if the runtime does not report them.
    package var user: ContainerUser?
    /// The container's stop signal; nil if the runtime does not report it.
    package var stopSignal: String?
    package init() {}

    /// The ID as it appears in a pod's status, such as `containerd://<id>` or `cri-o://<id>`.
    package var fullID: String { "\(runtime)://\(id)" }

    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: id = try reader.string()
        case 2:
            let metadata = try ContainerMetadata(proto: reader.slice())
            (name, attempt) = (metadata.name, metadata.attempt)
        case 3: state = try ContainerState(rawValue: reader.int64()) ?? .unknown
        case 4: createdAt = try reader.int64()
        case 5: startedAt = try reader.int64()
        case 6: finishedAt = try reader.int64()
        case 7: exitCode = try reader.int32()
        case 8: image = try SingleString(proto: reader.slice()).value
        default: try readRest(&reader)
        }
    }

    /// Reads the fields from number 9 on.
    private mutating func readRest(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 9: imageReference = try reader.string()
        case 10: reason = try reader.string()
        case 11: message = try reader.string()
        case 12: try labels.readEntry(&reader)
        case 13: try annotations.readEntry(&reader)
        case 15: logPath = try reader.string()
        case 14:
            var mount = ProtobufReader(try reader.slice())
            var (path, isRecursive) = ("", false)
            while try mount.next() {
                if mount.field == 1 { path = try mount.string() }
                if mount.field == 8 { isRecursive = try mount.bool() }
            }
            if isRecursive { recursiveMounts.insert(path) }
        case 18: user = try SingleMessage<ContainerUser>(proto: reader.slice()).value
        case 16: resources = try SingleMessage<ContainerResources>(proto: reader.slice()).value
        case 19: stopSignal = StopSignal.name(try reader.int64())
        default: break
        }
    }
}

/// The user and groups of a container's first process (`runtime.v1.LinuxContainerUser`).
package struct ContainerUser: Sendable, Equatable, ProtobufMessage {
    package var user: Int64 = 0
    package var group: Int64 = 0
    package var supplementalGroups: [Int64] = []
    package init() {}

    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: user = try reader.int64()
        case 2: group = try reader.int64()
        case 3: try reader.packedInts { supplementalGroups.append($0) }
        default: break
        }
    }
}

/// The result of a command that ran to its end in a container.
package struct ExecResult: Sendable, Equatable, ProtobufMessage {
    package var stdout: [UInt8] = []
    package var stderr: [UInt8] = []
    package var exitCode: Int32 = 0
    package init() {}

    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: stdout = try reader.byteArray()
        case 2: stderr = try reader.byteArray()
        case 3: exitCode = try reader.int32()
        default: break
        }
    }
}
