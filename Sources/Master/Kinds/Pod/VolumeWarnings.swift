// Warnings about a pod's volumes: sources whose in-tree driver was removed, and files with overlapping paths.
import API
import Objects

enum VolumeWarnings {
    private static let gone: [(source: String, shown: String, since: String)] = [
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
    static func of(_ spec: JSON, at path: FieldPath) -> [String] {
        let volumes = spec[list: "volumes"]
        let old = volumes.enumerated().flatMap { i, volume in
            let here = path["volumes"][i]
            return drivers(of: volume, at: here)
                + amounts(
                    volume["ephemeral", "volumeClaimTemplate", "spec", "resources"],
                    at: here["ephemeral"]["volumeClaimTemplate"]["spec"]["resources"])
        }
        return old + volumes.flatMap(overlaps)
    }

    static func drivers(of volume: JSON, at path: FieldPath) -> [String] {
        gone.filter { volume.has($0.source) }.map { "\(path[$0.shown].text): \($0.since)" }
    }

    /// The warnings about fractional storage amounts in a claim's `resources`.
    static func amounts(_ resources: JSON?, at path: FieldPath) -> [String] {
        ["requests", "limits"].compactMap { list in
            guard let value = Quantity(resources?[list, "storage"]), !value.isWhole else { return nil }
            let place = path[list].key("storage").text
            return "\(place): fractional byte value \(Go.quote(value.text)) is invalid, must be an integer"
        }
    }

    private struct Place: Equatable {
        var path: String
        var source: String
        var text: String { source.isEmpty ? Go.quote(path) : "\(Go.quote(path)) (\(source))" }
    }

    private static func overlaps(_ volume: JSON) -> [String] {
        let name = Go.quote(volume[text: "name"])
        var warnings: [String] = []
        func compare(_ places: [Place], _ what: String) {
            warnings += clashes(places).map { "volume \(name) (\(what)): overlapping paths: \($0)" }
        }
        if let map = volume["configMap"] {
            compare(files(map, ""), "ConfigMap \(Go.quote(map[text: "name"]))")
        }
        if let secret = volume["secret"] {
            compare(files(secret, ""), "Secret \(Go.quote(secret[text: "secretName"]))")
        }
        if let fields = volume["downwardAPI"] { compare(files(fields, ""), "DownwardAPI") }
        guard let sources = volume["projected"]?[list: "sources"] else { return warnings }
        for source in sources where source == [:] {
            warnings.append("volume \(name) (Projected) has no sources provided")
        }
        compare(sources.flatMap(projected), "Projected")
        return warnings
    }

    private static func files(_ source: JSON, _ name: String) -> [Place] {
        source[list: "items"].map { Place(path: $0[text: "path"], source: name) }
    }

    private static func projected(_ source: JSON) -> [Place] {
        if let map = source["configMap"] { return files(map, "ConfigMap \(Go.quote(map[text: "name"]))") }
        if let secret = source["secret"] { return files(secret, "Secret \(Go.quote(secret[text: "name"]))") }
        if let fields = source["downwardAPI"] { return files(fields, "DownwardAPI") }
        if let token = source["serviceAccountToken"] {
            return [Place(path: token[text: "path"], source: "ServiceAccountToken")]
        }
        guard let bundle = source["clusterTrustBundle"] else { return [] }
        let name = bundle["name"]?.string ?? bundle[text: "signerName"]
        return [Place(path: bundle[text: "path"], source: "ClusterTrustBundle \(Go.quote(name))")]
    }

    /// The warnings for pairs of paths that are equal, or of which one is below the other. Dictionaries keep the cost
    /// proportional to the paths' total length, not to the number of pairs.
    private static func clashes(_ places: [Place]) -> [String] {
        var texts: [String] = []
        var known: [String: [Int]] = [:]
        var below: [String: [Int]] = [:]
        let places = places.map { Place(path: trimmed($0.path), source: $0.source) }
        for (i, place) in places.enumerated() where !place.path.isEmpty {
            let above = ancestors(of: place.path)
            let found = Set((known[place.path] ?? []) + (below[place.path] ?? []) + above.flatMap { known[$0] ?? [] })
            for other in found.sorted().prefix(warningsMax - min(warningsMax, texts.count)) {
                texts.append("\(place.text) with \(places[other].text)")
            }
            known[place.path, default: []].append(i)
            for folder in above { below[folder, default: []].append(i) }
            if texts.count >= warningsMax { break }
        }
        return texts
    }

    /// The maximum number of warnings. Further ones are dropped, because response headers are limited in size.
    private static let warningsMax = 100

    private static func trimmed(_ path: String) -> String {
        var path = path[...]
        while path.hasSuffix("/") { path = path.dropLast() }
        return String(path)
    }

    private static func ancestors(of path: String) -> [String] {
        path.indices.filter { path[$0] == "/" && $0 != path.startIndex }.map { String(path[..<$0]) }
    }
}
