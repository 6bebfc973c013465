// Warnings about a pod's volumes: sources whose in-tree driver was removed, and files with overlapping paths.
import API
import Objects

enum VolumeWarnings {
    private static let removedDrivers: [(source: String, printedName: String, since: String)] = [
        ("photonPersistentDisk", "photonPersistentDisk", "deprecated in v1.11, non-functional in v1.16+"),
        ("gitRepo", "gitRepo", "deprecated in v1.11, and disabled by default in v1.33+"),
        ("scaleIO", "scaleIO", "deprecated in v1.16, non-functional in v1.22+"),
        ("flocker", "flocker", "deprecated in v1.22, non-functional in v1.25+"),
        ("storageos", "storageOS", "deprecated in v1.22, non-functional in v1.25+"),
        ("quobyte", "quobyte", "deprecated in v1.22, non-functional in v1.25+"),
        ("glusterfs", "glusterfs", "deprecated in v1.25, non-functional in v1.26+"),
        ("cephfs", "cephfs", "deprecated in v1.28, non-functional in v1.31+"),
        ("rbd", "rbd", "deprecated in v1.28, non-functional in v1.31+")
    ]

    /// The warnings for the volumes of a pod spec, whose field path is `path`.
    static func forPodSpec(_ spec: JSON, at path: FieldPath) -> [String] {
        let volumes = spec[list: "volumes"]
        let sourceWarnings = volumes.enumerated().flatMap { i, volume in
            let volumePath = path["volumes"][i]
            return forRemovedDrivers(of: volume, at: volumePath)
                + forFractionalStorage(
                    volume["ephemeral", "volumeClaimTemplate", "spec", "resources"],
                    at: volumePath["ephemeral"]["volumeClaimTemplate"]["spec"]["resources"])
        }
        return sourceWarnings + volumes.flatMap(overlapWarnings)
    }

    static func forRemovedDrivers(of volume: JSON, at path: FieldPath) -> [String] {
        removedDrivers.filter { volume.has($0.source) }.map { "\(path[$0.printedName].text): \($0.since)" }
    }

    /// The warnings about fractional storage amounts in a claim's `resources`.
    static func forFractionalStorage(_ resources: JSON?, at path: FieldPath) -> [String] {
        ["requests", "limits"].compactMap { list in
            guard let value = Quantity(resources?[list, "storage"]), !value.isWhole else { return nil }
            let pathText = path[list].key("storage").text
            return "\(pathText): fractional byte value \(Go.quote(value.text)) is invalid, must be an integer"
        }
    }

    /// A file of a volume. `source` names its origin in a projected volume, and is empty in other volumes.
    private struct ProjectedFile: Equatable {
        var path: String
        var source: String
        var text: String { source.isEmpty ? Go.quote(path) : "\(Go.quote(path)) (\(source))" }
    }

    private static func overlapWarnings(_ volume: JSON) -> [String] {
        let name = Go.quote(volume[text: "name"])
        var warnings: [String] = []
        func warnAboutOverlaps(_ projections: [ProjectedFile], _ sourceName: String) {
            warnings += describeOverlaps(projections).map { "volume \(name) (\(sourceName)): overlapping paths: \($0)" }
        }
        if let map = volume["configMap"] {
            warnAboutOverlaps(files(map, ""), "ConfigMap \(Go.quote(map[text: "name"]))")
        }
        if let secret = volume["secret"] {
            warnAboutOverlaps(files(secret, ""), "Secret \(Go.quote(secret[text: "secretName"]))")
        }
        if let fields = volume["downwardAPI"] { warnAboutOverlaps(files(fields, ""), "DownwardAPI") }
        guard let sources = volume["projected"]?[list: "sources"] else { return warnings }
        for source in sources where source == [:] {
            warnings.append("volume \(name) (Projected) has no sources provided")
        }
        warnAboutOverlaps(sources.flatMap(projectedFiles), "Projected")
        return warnings
    }

    /// The files in the `items` of a source. `name` becomes their `ProjectedFile.source`.
    private static func files(_ source: JSON, _ name: String) -> [ProjectedFile] {
        source[list: "items"].map { ProjectedFile(path: $0[text: "path"], source: name) }
    }

    private static func projectedFiles(_ source: JSON) -> [ProjectedFile] {
        if let map = source["configMap"] { return files(map, "ConfigMap \(Go.quote(map[text: "name"]))") }
        if let secret = source["secret"] { return files(secret, "Secret \(Go.quote(secret[text: "name"]))") }
        if let fields = source["downwardAPI"] { return files(fields, "DownwardAPI") }
        if let token = source["serviceAccountToken"] {
            return [ProjectedFile(path: token[text: "path"], source: "ServiceAccountToken")]
        }
        if let certificate = source["podCertificate"] {
            let roles: [(field: String, name: String)] = [
                ("certificateChainPath", "chain"), ("keyPath", "key"), ("credentialBundlePath", "credential bundle")
            ]
            return roles.map { ProjectedFile(path: certificate[text: $0.field], source: "PodCertificate \($0.name)") }
        }
        guard let bundle = source["clusterTrustBundle"] else { return [] }
        let name = bundle["name"]?.string ?? bundle[text: "signerName"]
        return [ProjectedFile(path: bundle[text: "path"], source: "ClusterTrustBundle \(Go.quote(name))")]
    }

    /// The warnings for pairs of paths that are equal, or of which one is below the other. Dictionaries keep the cost
    /// proportional to the paths' total length, not to the number of pairs.
    private static func describeOverlaps(_ projections: [ProjectedFile]) -> [String] {
        var overlaps: [String] = []
        var indicesByPath: [String: [Int]] = [:]
        var indicesByAncestor: [String: [Int]] = [:]
        let projections = projections.map { ProjectedFile(path: withoutTrailingSlashes($0.path), source: $0.source) }
        for (i, file) in projections.enumerated() where !file.path.isEmpty {
            let ancestorPaths = ancestors(of: file.path)
            let overlapping = Set(
                (indicesByPath[file.path] ?? []) + (indicesByAncestor[file.path] ?? [])
                    + ancestorPaths.flatMap { indicesByPath[$0] ?? [] })
            for other in overlapping.sorted().prefix(warningsMax - min(warningsMax, overlaps.count)) {
                overlaps.append("\(file.text) with \(projections[other].text)")
            }
            indicesByPath[file.path, default: []].append(i)
            for folder in ancestorPaths { indicesByAncestor[folder, default: []].append(i) }
            if overlaps.count >= warningsMax { break }
        }
        return overlaps
    }

    /// The maximum number of warnings. Further ones are dropped, because response headers are limited in size.
    private static let warningsMax = 100

    private static func withoutTrailingSlashes(_ path: String) -> String {
        var path = path[...]
        while path.hasSuffix("/") { path = path.dropLast() }
        return String(path)
    }

    private static func ancestors(of path: String) -> [String] {
        path.indices.filter { path[$0] == "/" && $0 != path.startIndex }.map { String(path[..<$0]) }
    }
}
