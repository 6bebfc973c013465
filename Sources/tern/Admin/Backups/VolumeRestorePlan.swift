// Chooses the copies, claims and nodes of a restore of volumes. No I/O.
import API
import LocalVolumes
import Program

package struct VolumeRestoreRequest: Sendable {
    /// Nil for all claims whose data is lost or whose node is down.
    package var claim: ClaimVolume?
    /// In seconds since 1970; nil for the newest copy.
    package var time: Int64?
    package var node: String?
    /// The name of a new claim for the copy.
    package var newName: String?

    package init(_ claim: ClaimVolume?) { self.claim = claim }
}

struct VolumeRestorePlan {
    /// The copies of one moment, and the claims that get them.
    struct Step {
        let copies: [StoredCopy]
        let items: [VolumeSwitch.Item]
        let node: JSON
    }

    private(set) var steps: [Step] = []
    /// The lost claims that have no copy.
    private(set) var uncopied: [String] = []
    private let request: VolumeRestoreRequest
    private let survey: ClaimSurvey
    /// The successor of each node that is down, so that its volumes stay together and apart from those of the others.
    private var successors: [String: JSON] = [:]

    init(_ request: VolumeRestoreRequest, _ survey: ClaimSurvey, _ catalog: CopyCatalog) throws {
        (self.request, self.survey) = (request, survey)
        let lost: [String] = survey.entries.filter {
            survey.absence(of: $0) != nil && !KeptVolume.isEphemeral($0.claim)
                && ($0.placement != nil || $0.volume == nil)
        }.map(\.key)
        var sets: [[StoredCopy]] = []
        for key in request.claim.map({ [$0.key] }) ?? lost {
            if let set = catalog.set(of: key, at: request.time) { sets.append(set) } else { uncopied.append(key) }
        }
        if let key = request.claim?.key, sets.isEmpty {
            let oldest: String? = catalog.copies(of: key).last.map {
                ": the oldest is of \(Timestamp.text($0.seconds))"
            }
            throw CommandFailure("the backup has no such copy of \(key)\(oldest ?? "")")
        }
        var covered: Set<String> = []
        for set in sets.sorted(by: { $0[0].milliseconds > $1[0].milliseconds }) {
            let copies: [StoredCopy] = set.filter { covered.insert($0.claim).inserted }
            if !copies.isEmpty { try add(copies) }
        }
        try VolumeSwitch.requireControllers(of: survey.pods, using: Set(steps.flatMap(\.items).map(\.key)))
    }

    private mutating func add(_ copies: [StoredCopy]) throws {
        let items: [VolumeSwitch.Item] = try copies.map(item)
        let former: String? = copies.compactMap { survey.entry($0.claim)?.placement?.node }.first
        let keys: Set<String> = Set(items.map(\.key))
        let homes: [JSON] = survey.homes(for: keys)
        let node: JSON
        if request.node == nil, let former, let present = survey.nodes[former], ClaimSurvey.isReady(present) {
            node = present
        } else if request.node == nil, let former, !homes.isEmpty {
            node = homes.first { $0.name == successors[former]?.name } ?? homes[successors.count % homes.count]
            successors[former] = node
        } else {
            node = try survey.home(named: request.node, awayFrom: nil, for: keys)
        }
        try survey.requireFit(on: node, for: keys)
        steps.append(Step(copies: copies, items: items, node: node))
    }

    private func item(for copy: StoredCopy) throws -> VolumeSwitch.Item {
        let parts: [String] = copy.claim.split(separator: "/").map(String.init)
        let name: String =
            request.newName.map { copy.claim == request.claim?.key ? $0 : "\($0)-\(parts[1])" } ?? parts[1]
        let key: String = "\(parts[0])/\(name)"
        let volumeName: String = "pvc-restored-\(String(UInt64.random(in: 0 ... .max), radix: 16))"
        guard let entry = survey.entry(key) else {
            var claim: JSON = ["apiVersion": "v1", "kind": "PersistentVolumeClaim"]
            claim["metadata"] = ["namespace": .string(parts[0]), "name": .string(name)]
            claim["spec"] = [
                "accessModes": ["ReadWriteOnce"], "storageClassName": "local", "volumeName": .string(volumeName),
                "resources": ["requests": ["storage": .string(copy.size)]]
            ]
            return VolumeSwitch.Item(claim: claim, volume: Self.volume(volumeName, for: claim))
        }
        guard request.newName == nil else { throw CommandFailure("the claim \(key) exists: choose another name") }
        guard !entry.claim.isBeingDeleted else { throw CommandFailure("the claim \(key) is being deleted") }
        guard let volume = entry.volume else {
            let named: String = entry.claim["spec", "volumeName"]?.string ?? ""
            guard named.isEmpty || named.hasPrefix("pvc-") else {
                throw CommandFailure("\(key) names the volume \(named): restore it under another name, with --as")
            }
            return VolumeSwitch.Item(
                claim: entry.claim, volume: Self.volume(named.isEmpty ? volumeName : named, for: entry.claim))
        }
        guard entry.placement != nil else {
            throw CommandFailure("\(key) is not of the class local: restore it under another name, with --as")
        }
        return VolumeSwitch.Item(claim: entry.claim, volume: volume)
    }

    /// A volume that is reserved for the claim. `VolumeSwitch` gives it its node.
    private static func volume(_ name: String, for claim: JSON) -> JSON {
        var spec: JSON = ["local": ["path": .string("\(LocalStorage.directory)/\(name)")]]
        spec["claimRef"] = ["namespace": .string(claim.namespace), "name": .string(claim.name)]
        spec["capacity", "storage"] = claim["spec", "resources", "requests", "storage"]
        spec["persistentVolumeReclaimPolicy"] = "Delete"
        for member in ["accessModes", "storageClassName"] { spec[member] = claim["spec", member] }
        let annotations: JSON = ["pv.kubernetes.io/provisioned-by": .string(LocalStorage.provisioner)]
        return [
            "apiVersion": "v1", "kind": "PersistentVolume", "spec": spec,
            "metadata": ["name": .string(name), "annotations": annotations]
        ]
    }

    /// The plan in words. It has no ages, so it stays the same while the operator thinks.
    var effect: String {
        let lines: [String] = steps.flatMap { step in
            zip(step.copies, step.items).map { copy, item in
                let present: String =
                    survey.entry(item.key).map { survey.absence(of: $0) ?? "it exists" } ?? "a new claim"
                return
                    "\n  \(item.key) (\(present)) gets the copy of \(Timestamp.text(copy.seconds)), on \(step.node.name)"
            }
        }
        guard steps.flatMap(\.items).contains(where: { !$0.volume.uid.isEmpty }) else {
            return "This restores:" + lines.joined()
        }
        return "This restores:" + lines.joined() + "\nTheir pods are deleted, and continue without all later writes."
    }
}
