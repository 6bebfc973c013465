// On-disk records of the ResourceClaims whose devices are prepared on this node, one small file each. A record is
// written before the first call to a driver, and deleted after the driver has released the claim. So a restarted
// kubelet finds everything that was begun.
import API
import Glibc
import System

package struct ClaimRecord: Sendable, Equatable {
    private static let bytesMax = 1 << 20

    package var uid: String
    package var namespace: String
    package var name: String
    /// The UIDs of the pods on this node that use the claim.
    package var pods: Set<String> = []
    /// The names of the drivers of the allocated devices.
    package var drivers: [String]
    /// The allocated devices, as `driver/pool/device`. Records of builds before `41be169d` lack them.
    var deviceIDs: Set<String> = []
    /// The prepared devices by driver. A driver without an entry has not prepared the claim yet.
    package var devices: [String: [PreparedDevice]] = [:]

    package var isPrepared: Bool { drivers.allSatisfy { devices[$0] != nil } }

    /// Reads an allocated ResourceClaim.
    package init(_ claim: JSON) {
        (uid, namespace, name) = (claim.uid, claim.namespace, claim.name)
        let results = claim["status", "allocation", "devices", "results"]?.elements ?? []
        drivers = Set(results.compactMap { $0["driver"]?.string }).sorted()
        deviceIDs = Set(
            results.map { result in
                ["driver", "pool", "device"].map { result[$0]?.string ?? "" }.joined(separator: "/")
            })
    }

    /// Whether the claims may share a device. If either record lacks its devices, a common driver is enough.
    package func overlaps(_ other: ClaimRecord) -> Bool {
        if deviceIDs.isEmpty || other.deviceIDs.isEmpty { return !Set(drivers).isDisjoint(with: other.drivers) }
        return !deviceIDs.isDisjoint(with: other.deviceIDs)
    }

    private init?(json: JSON) {
        guard let uid = json["uid"]?.string?.nonEmpty, let name = json["name"]?.string?.nonEmpty else { return nil }
        (self.uid, self.name) = (uid, name)
        namespace = json["namespace"]?.string ?? ""
        pods = Set((json["pods"]?.elements ?? []).compactMap(\.string))
        drivers = (json["drivers"]?.elements ?? []).compactMap(\.string)
        deviceIDs = Set((json["places"]?.elements ?? []).compactMap(\.string))
        for member in json["devices"]?.object?.members ?? [] {
            devices[member.key] = member.value.elements.map { device in
                PreparedDevice(
                    requests: (device["requests"]?.elements ?? []).compactMap(\.string),
                    names: (device["names"]?.elements ?? []).compactMap(\.string))
            }
        }
    }

    private var json: JSON {
        let prepared = devices.sorted { $0.key < $1.key }.map { driver, devices in
            JSONObject.Member(
                key: driver,
                value: .array(
                    devices.map {
                        ["requests": .array($0.requests.map(JSON.string)), "names": .array($0.names.map(JSON.string))]
                    }))
        }
        return [
            "uid": .string(uid), "namespace": .string(namespace), "name": .string(name),
            "pods": .array(pods.sorted().map(JSON.string)), "drivers": .array(drivers.map(JSON.string)),
            // The key `places` holds `deviceIDs`.
            "places": .array(deviceIDs.sorted().map(JSON.string)),
            "devices": .object(JSONObject(uniqueMembers: prepared))
        ]
    }

    package func write(to directory: String) throws(FileError) {
        let (path, bytes) = ("\(directory)/\(uid).json", json.serialized())
        // Reject a record that is too large for a restarted kubelet to read back.
        guard bytes.count < Self.bytesMax else { throw FileError("write", path, EFBIG) }
        try Files.makeDirectory(directory, mode: 0o750, isDurable: true)
        try Files.write(bytes, to: path, mode: 0o600, isDurable: true)
    }

    package func remove(from directory: String) throws(FileError) { try Files.remove("\(directory)/\(uid).json") }

    /// Returns the paths of all record files in the directory.
    package static func recordPaths(in directory: String) throws(FileError) -> [String] {
        guard Files.isDirectory(directory) else { return [] }
        return try Files.list(directory).filter { $0.hasSuffix(".json") }.map { "\(directory)/\($0)" }
    }

    /// Reads a record file.
    package init(contentsOf path: String) throws {
        guard let record = ClaimRecord(json: try JSON.parse(try Files.read(path, limit: Self.bytesMax))) else {
            throw VolumeError("\(path) is not a valid claim record")
        }
        self = record
    }
}
