// On-disk records of the devices that device plugins allocated to pods, one small file in each pod's directory. They
// keep a restarted kubelet from allocating a device twice.
import API
import Pods
import System

struct DeviceRecords: Sendable {
    static let fileName = "tern-devices.json"
    private static let bytesMax = 4 << 20
    let podsDirectory: String

    private func path(_ uid: String) -> String { "\(podsDirectory)/\(uid)/\(Self.fileName)" }

    /// Saves a pod's devices, by container name. The key `answer` holds the plugin's encoded `Allocate` response.
    func write(_ uid: String, _ grants: DeviceLedger.PodGrants) throws(FileError) {
        let members = grants.sorted { $0.key < $1.key }.map { container, list in
            JSONObject.Member(
                key: container,
                value: .array(
                    list.map { grant in
                        [
                            "resource": .string(grant.resource), "ids": .array(grant.ids.map(JSON.string)),
                            "answer": .string(Base64.encode(grant.response))
                        ]
                    }))
        }
        let path = path(uid)
        try Files.makeDirectory(Files.parent(of: path), mode: 0o750, isDurable: true)
        try Files.write(
            JSON.object(JSONObject(uniqueMembers: members)).serialized(), to: path, mode: 0o600, isDurable: true)
    }

    /// Reads a pod's devices; nil if it has none. An unreadable record is an error, since its devices may be in use.
    func read(_ uid: String) throws -> DeviceLedger.PodGrants? {
        let path = path(uid)
        guard Files.exists(path) else { return nil }
        let record = try JSON.parse(try Files.read(path, limit: Self.bytesMax))
        var grants: DeviceLedger.PodGrants = [:]
        for member in record.object?.members ?? [] {
            grants[member.key] = member.value.elements.map { grant in
                DeviceGrant(
                    resource: grant["resource"]?.string ?? "", ids: (grant["ids"]?.elements ?? []).compactMap(\.string),
                    response: Base64.bytes(grant["answer"]?.string ?? "") ?? [])
            }
        }
        return grants
    }
}
