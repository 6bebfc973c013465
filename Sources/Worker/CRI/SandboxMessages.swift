// The CRI v1 messages about pod sandboxes, with the field numbers of runtime.v1. They have only the fields that the
// kubelet sends or reads.
import Protobuf

/// The owner of a namespace that a container uses (`runtime.v1.NamespaceMode`).
package enum NamespaceMode: Int32, Sendable, Equatable {
    case pod = 0
    case container = 1
    case node = 2
    case target = 3
}

package struct NamespaceOptions: Sendable, Equatable {
    package var network = NamespaceMode.pod
    package var pid = NamespaceMode.container
    package var ipc = NamespaceMode.pod
    /// The container whose namespace is joined in the mode `.target`, for an ephemeral container.
    package var targetID = ""
    /// The IDs of the pod's own user namespace; nil if it uses the node's.
    package var users: UserRange?
    package init() {}

    func write(_ writer: inout ProtobufWriter) {
        writer.int32(1, network.rawValue)
        writer.int32(2, pid.rawValue)
        writer.int32(3, ipc.rawValue)
        writer.string(4, targetID)
        guard let users else { return }
        writer.message(5) {
            $0.int32(1, NamespaceMode.pod.rawValue)
            $0.message(2) { users.write(&$0) }  // uids
            $0.message(3) { users.write(&$0) }  // gids
        }
    }
}

/// The user and group IDs of a pod's user namespace. ID 0 in the pod is ID `first` on the machine.
package struct UserRange: Sendable, Hashable {
    /// The number of IDs of one pod, as in Kubernetes.
    package static let count: UInt32 = 65_536
    package var first: UInt32
    package init(first: UInt32) { self.first = first }
}

extension UserRange {
    /// Encodes the range as an `IDMapping`.
    func write(_ writer: inout ProtobufWriter) {
        writer.uint64(1, UInt64(first))
        writer.uint64(3, UInt64(Self.count))
    }
}

/// A seccomp or AppArmor profile.
package struct SecurityProfile: Sendable, Equatable {
    package enum Kind: Int32, Sendable {
        case runtimeDefault = 0
        case unconfined = 1
        case localhost = 2
    }
    package var kind: Kind
    /// For the kind `.localhost`: the path of the seccomp profile, or the name of the AppArmor profile.
    package var localhost = ""
    package init(_ kind: Kind, localhost: String = "") {
        self.kind = kind
        self.localhost = localhost
    }

    func write(_ writer: inout ProtobufWriter) {
        writer.int32(1, kind.rawValue)
        writer.string(2, localhost)
    }

    /// The profile in the deprecated string form.
    var legacyName: String {
        switch kind {
        case .runtimeDefault: "runtime/default"
        case .unconfined: "unconfined"
        case .localhost: "localhost/" + localhost
        }
    }
}

package struct DNSSettings: Sendable, Equatable {
    package var servers: [String] = []
    package var searches: [String] = []
    package var options: [String] = []
    package init(servers: [String] = [], searches: [String] = [], options: [String] = []) {
        self.servers = servers
        self.searches = searches
        self.options = options
    }
}

package struct PortMapping: Sendable, Equatable {
    package enum TransportProtocol: Int32, Sendable {
        case tcp = 0
        case udp = 1
        case sctp = 2
    }
    package var transport = TransportProtocol.tcp
    package var containerPort: Int32 = 0
    package var hostPort: Int32 = 0
    package var hostIP = ""
    package init() {}

    func write(_ writer: inout ProtobufWriter) {
        writer.int32(1, transport.rawValue)
        writer.int32(2, containerPort)
        writer.int32(3, hostPort)
        writer.string(4, hostIP)
    }
}

package struct SandboxSecurity: Sendable, Equatable {
    package var namespaces = NamespaceOptions()
    package var runAsUser: Int64?
    package var runAsGroup: Int64?
    package var supplementalGroups: [Int64] = []
    /// Whether the sandbox gets only the listed groups, whatever the image says (`supplementalGroupsPolicy: Strict`).
    package var hasStrictGroups = false
    package var isPrivileged = false
    package var seccomp: SecurityProfile?
    package var seLinux: SELinuxLabel?
    package init() {}

    func write(_ writer: inout ProtobufWriter) {
        writer.message(1) { namespaces.write(&$0) }
        if let seLinux { writer.message(2) { seLinux.write(&$0) } }
        writer.wrapped(3, runAsUser)
        writer.packed(5, supplementalGroups)
        writer.bool(11, hasStrictGroups)
        writer.bool(6, isPrivileged)
        writer.wrapped(8, runAsGroup)
        if let seccomp { writer.message(9) { seccomp.write(&$0) } }
    }
}

/// The identity of a sandbox: its pod and attempt number.
package struct SandboxMetadata: Sendable, Equatable, ProtobufMessage {
    package var name = ""
    package var uid = ""
    package var namespace = ""
    package var attempt: UInt32 = 0
    package init() {}

    func write(_ writer: inout ProtobufWriter) {
        writer.string(1, name)
        writer.string(2, uid)
        writer.string(3, namespace)
        writer.uint64(4, UInt64(attempt))
    }

    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: name = try reader.string()
        case 2: uid = try reader.string()
        case 3: namespace = try reader.string()
        case 4: attempt = try UInt32(truncatingIfNeeded: reader.int64())
        default: break
        }
    }
}

/// Everything the runtime needs to make a sandbox (`runtime.v1.PodSandboxConfig`).
package struct SandboxConfig: Sendable, Equatable {
    package var metadata = SandboxMetadata()
    package var hostname = ""
    package var logDirectory = ""
    package var dns: DNSSettings?
    package var ports: [PortMapping] = []
    package var labels: [String: String] = [:]
    package var annotations: [String: String] = [:]
    package var cgroupParent = ""
    package var sysctls: [String: String] = [:]
    package var security = SandboxSecurity()
    /// The resources that the runtime itself needs for the pod; nil if its runtime class has no overhead.
    package var overhead: ContainerResources?
    /// The total resources of all containers, from which a VM-based runtime sizes its virtual machine.
    package var resources: ContainerResources?
    package init() {}

    func write(_ writer: inout ProtobufWriter) {
        writer.message(1) { metadata.write(&$0) }
        writer.string(2, hostname)
        writer.string(3, logDirectory)
        if let dns {
            writer.message(4) {
                $0.strings(1, dns.servers)
                $0.strings(2, dns.searches)
                $0.strings(3, dns.options)
            }
        }
        for port in ports { writer.message(5) { port.write(&$0) } }
        writer.stringMap(6, labels)
        writer.stringMap(7, annotations)
        writer.message(8) {
            $0.string(1, cgroupParent)
            $0.message(2) { security.write(&$0) }
            $0.stringMap(3, sysctls)
            if let overhead { $0.message(4) { overhead.write(&$0) } }
            if let resources { $0.message(5) { resources.write(&$0) } }
        }
    }
}

/// A sandbox as `ListPodSandbox` returns it.
/// `createdAt` is in nanoseconds since 1970.
package struct Sandbox: Sendable, Equatable, ProtobufMessage {
    package var id = ""
    package var metadata = SandboxMetadata()
    package var isReady = true  // SANDBOX_READY is 0
    package var createdAt: Int64 = 0
    package var labels: [String: String] = [:]
    package var annotations: [String: String] = [:]
    package init() {}

    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: id = try reader.string()
        case 2: metadata = try SandboxMetadata(proto: reader.slice())
        case 3: isReady = try reader.int64() == 0
        case 4: createdAt = try reader.int64()
        case 5: try labels.readEntry(&reader)
        case 6: try annotations.readEntry(&reader)
        default: break
        }
    }
}

/// `PodSandboxStatusResponse.status`: a sandbox and its addresses.
/// `isReady` starts as true, because the state SANDBOX_READY is 0 and protobuf omits it on the wire.
package struct SandboxStatus: Sendable, Equatable, ProtobufMessage {
    package var id = ""
    package var isReady = true
    package var createdAt: Int64 = 0
    package var ips: [String] = []
    package init() {}

    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1: id = try reader.string()
        case 3: isReady = try reader.int64() == 0
        case 4: createdAt = try reader.int64()
        case 5: ips = try SandboxAddresses(proto: reader.slice()).ips
        default: break
        }
    }
}

/// The message `PodSandboxNetworkStatus`. The primary address comes first.
struct SandboxAddresses: ProtobufMessage {
    var ips: [String] = []
    mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        switch reader.field {
        case 1:
            let primary = try reader.string()
            if !primary.isEmpty { ips.insert(primary, at: 0) }
        case 2: ips.append(try SingleString(proto: reader.slice()).value)
        default: break
        }
    }
}

/// A message whose field 1 is a string: ids, image references, URLs.
package struct SingleString: ProtobufMessage {
    package var value = ""
    package init() {}
    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        if reader.field == 1 { value = try reader.string() }
    }
}

/// A message whose field 1 is another message: `ContainerStatusResponse`, `ImageStatusResponse`, ...
struct SingleMessage<Inner: ProtobufMessage>: ProtobufMessage {
    var value: Inner?
    init() {}
    mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        if reader.field == 1 { value = try Inner(proto: reader.slice()) }
    }
}

/// A message whose field 1 repeats another message.
package struct RepeatedMessage<Inner: ProtobufMessage>: ProtobufMessage {
    package var values: [Inner] = []
    package init() {}
    package mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        if reader.field == 1 { values.append(try Inner(proto: reader.slice())) }
    }
}
