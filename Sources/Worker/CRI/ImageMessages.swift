// CRI v1 messages about images, statistics and the runtime itself. Field numbers are those of runtime.v1.
import Protobuf

/// An image that the runtime holds.
package struct Image: Sendable, Equatable, ProtobufMessage {
    package var id = ""
    package var tags: [String] = []
    package var digests: [String] = []
    package var sizeBytes: UInt64 = 0
    /// The image's user if it is given as a number. If it is given as a name, `username` has it.
    package var runAsUser: Int64?
    package var username = ""
    /// Whether the image must not be garbage-collected, like the pause image.
    package var isPinned = false
    package init() {}

    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: id = try reader.string()
        case 2: tags.append(try reader.string())
        case 3: digests.append(try reader.string())
        case 4: sizeBytes = try reader.uint64()
        case 5: runAsUser = try WrappedInt(proto: reader.slice()).value
        case 6: username = try reader.string()
        case 8: isPinned = try reader.bool()
        default: break
        }
    }
}

/// The wrapper messages `Int64Value` and `UInt64Value`.
package struct WrappedInt: ProtobufMessage {
    package var value: Int64 = 0
    package init() {}
    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        if reader.field == 1 { value = try reader.int64() }
    }
}

/// Credentials for one registry.
package struct RegistryCredentials: Sendable, Hashable {
    package var username = ""
    package var password = ""
    /// `username:password` in Base64, as in Docker's configuration file.
    package var auth = ""
    package var serverAddress = ""
    package var identityToken = ""
    package init() {}

    func write(_ writer: inout ProtobufWriter) {
        writer.string(1, username)
        writer.string(2, password)
        writer.string(3, auth)
        writer.string(4, serverAddress)
        writer.string(5, identityToken)
    }
}

/// Name and version of the runtime.
package struct RuntimeVersion: Sendable, Equatable, ProtobufMessage {
    package var name = ""
    package var version = ""
    package init() {}
    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 2: name = try reader.string()
        case 3: version = try reader.string()
        default: break
        }
    }
}

extension RuntimeVersion {
    /// Which component mounts image volumes.
    package enum ImageVolumes: Sendable { case byRuntime, byKubelet, none }

    /// containerd mounts image volumes itself from version 2.1; with older versions the kubelet mounts a snapshot.
    /// cri-dockerd supports neither. Other runtimes are assumed to mount them.
    package var imageVolumes: ImageVolumes {
        if name == "docker" { return .none }
        return isAtLeast(2, 1) ? .byRuntime : .byKubelet
    }

    /// Whether the runtime supports CDI devices. containerd does from 1.7 on, and cri-dockerd never. Without support, a
    /// runtime silently starts the container without its devices.
    package var supportsCDIDevices: Bool { name != "docker" && isAtLeast(1, 7) }

    /// Whether this is containerd of at least this version. Always true for other runtimes.
    private func isAtLeast(_ major: Int, _ minor: Int) -> Bool {
        guard name == "containerd" else { return true }
        let numbers = version.drop { $0 == "v" }.split(separator: ".").prefix(2).map { Int($0) ?? 0 }
        return numbers.count == 2 && (numbers[0], numbers[1]) >= (major, minor)
    }
}

/// A condition of the runtime, such as `RuntimeReady` or `NetworkReady`.
package struct RuntimeCondition: Sendable, Equatable, ProtobufMessage {
    package var type = ""
    package var isTrue = false
    package var reason = ""
    package var message = ""
    package init() {}
    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: type = try reader.string()
        case 2: isTrue = try reader.bool()
        case 3: reason = try reader.string()
        case 4: message = try reader.string()
        default: break
        }
    }
}

/// The usage of an image file system or of a container's writable layer.
package struct FilesystemUsage: Sendable, Equatable, ProtobufMessage {
    package var mountpoint = ""
    package var usedBytes: UInt64 = 0
    package var inodesUsed: UInt64 = 0
    package init() {}
    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 2: mountpoint = try SingleString(proto: reader.slice()).value
        case 3: usedBytes = UInt64(bitPattern: try WrappedInt(proto: reader.slice()).value)
        case 4: inodesUsed = UInt64(bitPattern: try WrappedInt(proto: reader.slice()).value)
        default: break
        }
    }
}

/// The usage of a container; times and CPU in nanoseconds.
package struct ContainerStats: Sendable, Equatable, ProtobufMessage {
    package var id = ""
    package var labels: [String: String] = [:]
    var cpuTimestamp: Int64 = 0
    package var cpuNanoseconds: Int64 = 0
    var memoryTimestamp: Int64 = 0
    package var workingSetBytes: Int64 = 0
    /// The size of the container's writable layer. `filesystemInodes` counts its inodes.
    package var filesystemBytes: UInt64 = 0
    package var filesystemInodes: UInt64 = 0
    package init() {}

    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1:
            let attributes = try StatsAttributes(proto: reader.slice())
            (id, labels) = (attributes.id, attributes.labels)
        case 2: (cpuTimestamp, cpuNanoseconds) = try Self.usage(reader.slice())
        case 3: (memoryTimestamp, workingSetBytes) = try Self.usage(reader.slice())
        case 4:
            let layer = try FilesystemUsage(proto: reader.slice())
            (filesystemBytes, filesystemInodes) = (layer.usedBytes, layer.inodesUsed)
        default: break
        }
    }

    /// The timestamp (field 1) and the main value (field 2) of `CpuUsage` and `MemoryUsage`.
    private static func usage(_ bytes: ArraySlice<UInt8>) throws(ProtobufError) -> (timestamp: Int64, value: Int64) {
        var reader = ProtobufReader(bytes)
        var result: (timestamp: Int64, value: Int64) = (0, 0)
        while try reader.next() {
            if reader.field == 1 { result.timestamp = try reader.int64() }
            if reader.field == 2 { result.value = try WrappedInt(proto: reader.slice()).value }
        }
        return result
    }
}

/// The message `ContainerAttributes`, which says which container the statistics belong to.
struct StatsAttributes: ProtobufMessage {
    var id = ""
    var labels: [String: String] = [:]
    mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: id = try reader.string()
        case 3: try labels.readEntry(&reader)
        default: break
        }
    }
}
