// A claim of the class `local` that holds more than its size. A worker lists its own in an annotation of its Node, and
// the verdict has a finding for each. The figures are coarse, so that a growing volume seldom changes the Node.
import API

package struct OverSizeClaim: Hashable, Sendable {
    package enum Threat: String, Sendable {
        /// Its disk has room, or the claim takes little of it.
        case harmless
        case fillsDisk
        case usesUpInodes
    }

    package static let annotation: String = "tern.local/claims-over-size"
    /// A Node lists so many, the worst first.
    package static let listedMax: Int = 20

    package let namespace: String
    package let name: String
    /// The name of its PersistentVolume, which is also that of its directory.
    package let volume: String
    package let sizeBytes: Int64
    /// The claim holds more than this power of two, and at most twice as much. With `usesUpInodes` it counts files.
    package let usedMin: Int64
    package let threat: Threat

    package init(namespace: String, name: String, volume: String, sizeBytes: Int64, used: Int64, threat: Threat) {
        (self.namespace, self.name, self.volume) = (namespace, name, volume)
        (self.sizeBytes, self.threat) = (sizeBytes, threat)
        usedMin = 1 << min(60, 63 - (max(2, used) - 1).leadingZeroBitCount)
    }

    /// nil unless the names are safe in a command.
    private init?(_ tree: JSON) {
        func name(_ field: JSON?) -> String? {
            field?.string.flatMap { $0.wholeMatch(of: #/[a-z0-9][a-z0-9.-]{0,252}/#) == nil ? nil : $0 }
        }
        guard let namespace = name(tree["namespace"]), let claim = name(tree["name"]),
            let volume = name(tree["volumeName"]), let size = tree["sizeBytes"]?.int, size >= 0,
            let used = tree["usedMin"]?.int, (0..<Int64.max).contains(used)
        else { return nil }
        // A threat that only a newer worker knows is not harmless.
        let threat: Threat = tree["threat"]?.string.flatMap(Threat.init) ?? .fillsDisk
        self.init(namespace: namespace, name: claim, volume: volume, sizeBytes: size, used: used + 1, threat: threat)
    }

    package var key: String { "\(namespace)/\(name)" }

    /// The claims that a Node lists. Text that is no such list names none, and the worker replaces it.
    package static func listed(in node: JSON) -> [OverSizeClaim] {
        guard let text = node["metadata", "annotations", annotation]?.string else { return [] }
        do { return try JSON.parse(Array(text.utf8)).elements.prefix(listedMax).compactMap(Self.init) } catch {
            return []
        }
    }

    /// The value of the annotation; nil without claims.
    package static func text(of claims: [OverSizeClaim]) -> String? {
        let trees: [JSON] = claims.prefix(listedMax).map(\.tree)
        return trees.isEmpty ? nil : String(decoding: JSON.array(trees).serialized(), as: UTF8.self)
    }

    private var tree: JSON {
        [
            "namespace": .string(namespace), "name": .string(name), "volumeName": .string(volume),
            "sizeBytes": .int(sizeBytes), "usedMin": .int(usedMin), "threat": .string(threat.rawValue)
        ]
    }

    /// Sizes are not enforced, and many charts ask for less than they use. So only a threat changes the verdict.
    func symptom(on node: String) -> Symptom {
        func amount(_ bytes: Int64) -> String { Quantity(bytes, format: .binary).text }
        let size: String = "its size of \(amount(sizeBytes))"
        let held: String = usedMin > sizeBytes ? "more than \(amount(usedMin)), far above \(size)" : "more than \(size)"
        let deletion: String =
            "delete files in it, from its pod or on \(node) in \(LocalStorage.directory)/\(volume)"
        let expansion: String =
            "kubectl -n \(namespace) patch pvc \(name) -p "
            + "'{\"spec\":{\"resources\":{\"requests\":{\"storage\":\"\(amount(4 * usedMin))\"}}}}'"
        let (evidence, remedy): (String, String) =
            switch threat {
            case .harmless: ("it holds \(held)", "\(deletion); or expand it: \(expansion)")
            case .fillsDisk: ("it holds \(held), and its disk on \(node) is short of space", deletion)
            case .usesUpInodes:
                ("it holds more than \(usedMin) files in \(size), and its disk on \(node) is short of inodes", deletion)
            }
        var symptom = Symptom(.volumeOverSize, key, evidence, remedy: remedy)
        if threat == .harmless { symptom.level = .ok }
        return symptom
    }
}
