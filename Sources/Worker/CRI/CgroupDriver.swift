// Detects the runtime's cgroup driver, cgroupfs or systemd. The kubelet must name pods' cgroups in the same style. If
// the runtime does not report a driver, the result is unknown and not a default.
import API
import Protobuf

package enum CgroupDriver: String, Sendable, CaseIterable {
    case cgroupfs
    case systemd

    /// Reads the cgroup driver from containerd's configuration, the JSON in its `Status`; nil if no runtime uses runc's
    /// shim. The default runtime decides if it uses that shim, or else the first other runtime that does.
    package init?(containerd configuration: String) {
        let settings: JSON
        do throws(JSONError) { settings = try JSON.parse(configuration) } catch { return nil }
        guard let containerd = settings["containerd"], let runtimes = containerd["runtimes"]?.object else { return nil }
        let defaultName = containerd["defaultRuntimeName"]?.string ?? ""
        let names = [defaultName] + runtimes.keys.filter { $0 != defaultName }.sorted()
        // runc's shim uses cgroupfs unless `SystemdCgroup` is set. Other shims have settings of their own.
        let shims = names.compactMap { containerd["runtimes"]?[$0] }.filter {
            $0["runtimeType"]?.string?.hasPrefix("io.containerd.runc.") == true
        }
        guard let shim = shims.first else { return nil }
        self = shim["options"]?["SystemdCgroup"]?.bool == true ? .systemd : .cgroupfs
    }
}

/// The message `LinuxRuntimeConfiguration`. The default is systemd, whose value 0 protobuf omits on the wire.
struct LinuxRuntimeConfiguration: ProtobufMessage {
    var driver: CgroupDriver? = .systemd
    mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        guard reader.field == 1 else { return }
        switch try reader.int64() {
        case 0: driver = .systemd
        case 1: driver = .cgroupfs
        default: driver = nil
        }
    }
}

/// The `info` map that the responses to `Status` and `ImageStatus` contain for a verbose request.
struct RuntimeDetails: ProtobufMessage {
    var info: [String: String] = [:]
    mutating func read(_ reader: inout ProtobufReader) throws(ProtobufError) {
        if reader.field == 2 { try info.readEntry(&reader) }
    }
}

extension RuntimeClient {
    package func groupDriver() async throws(RuntimeError) -> CgroupDriver? {
        do throws(RuntimeError) {
            let response: SingleMessage<LinuxRuntimeConfiguration> = try decode(try await unary("RuntimeConfig"))
            if let driver = response.value?.driver { return driver }
        } catch  where error.isUnimplemented {
            // containerd before version 2 lacks this call, so fall back to reading its configuration.
        }
        // Field 1 is `verbose`, which adds the runtime's configuration to the response.
        let details: RuntimeDetails = try decode(try await unary("Status") { $0.bool(1, true) })
        return details.info["config"].flatMap { CgroupDriver(containerd: $0) }
    }
}
