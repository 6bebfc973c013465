// Computes the files of a ConfigMap, Secret, downward API or projected volume; `PodVolumes` writes them. It only reads
// objects and tokens. A missing source that is not optional is an error, so a volume is never incomplete.
import API
import Pods

package struct VolumeFiles: Sendable {
    private let objects: ObjectCache
    private let tokens: TokenSource
    private let bundles: TrustBundles
    private let certificates: PodCertificates

    package init(
        objects: ObjectCache, tokens: TokenSource, bundles: TrustBundles, certificates: PodCertificates
    ) {
        self.objects = objects
        self.tokens = tokens
        self.bundles = bundles
        self.certificates = certificates
    }

    /// The directory name of a volume whose content comes from the API; nil for other volumes.
    package static func kind(of volume: JSON) -> String? {
        if volume["configMap"] != nil { return "configmap" }
        if volume["secret"] != nil { return "secret" }
        if volume["downwardAPI"] != nil { return "downward-api" }
        return volume["projected"] != nil ? "projected" : nil
    }

    /// Returns the volume's files, by relative path. `facts` has the values for the downward API.
    package func content(of volume: JSON, _ pod: JSON, _ facts: PodFacts) async throws -> [String: ProjectedFile] {
        if let source = volume["configMap"] {
            return try await objectFiles(
                .configMap, source["name"]?.string ?? "", source, Self.defaultMode(source), pod)
        }
        if let source = volume["secret"] {
            return try await objectFiles(
                .secret, source["secretName"]?.string ?? "", source, Self.defaultMode(source), pod)
        }
        if let source = volume["downwardAPI"] {
            return try downwardAPIFiles(source, Self.defaultMode(source), pod, facts)
        }
        var files: [String: ProjectedFile] = [:]
        let projected = volume["projected"] ?? .null
        for (i, source) in (projected["sources"]?.elements ?? []).enumerated() {
            let sourceFiles =
                if let certificate = source["podCertificate"] {
                    certificateFiles(
                        certificate,
                        try await certificates.credentials(
                            certificate, at: i, of: volume["name"]?.string ?? "", for: pod),
                        Self.defaultMode(projected), pod)
                } else { try await projectedFiles(source, Self.defaultMode(projected), pod, facts) }
            files.merge(sourceFiles) { $1 }
        }
        return files
    }

    private static func defaultMode(_ source: JSON) -> UInt32 {
        UInt32(truncatingIfNeeded: source["defaultMode"]?.int ?? 0o644) & 0o777
    }

    /// Returns the files of one source of a projected volume, other than a `podCertificate`.
    private func projectedFiles(
        _ source: JSON, _ mode: UInt32, _ pod: JSON, _ facts: PodFacts
    ) async throws -> [String:
        ProjectedFile]
    {
        if let map = source["configMap"] {
            return try await objectFiles(.configMap, map["name"]?.string ?? "", map, mode, pod)
        }
        if let secret = source["secret"] {
            return try await objectFiles(.secret, secret["name"]?.string ?? "", secret, mode, pod)
        }
        if let fields = source["downwardAPI"] { return try downwardAPIFiles(fields, mode, pod, facts) }
        if let bundle = source["clusterTrustBundle"] {
            let text = try await bundles.text(for: bundle)
            return [bundle["path"]?.string ?? "": Self.credentialFile(Array(text.utf8), mode, pod)]
        }
        if source == [:] { return [:] }
        guard let token = source["serviceAccountToken"] else { throw VolumeError("this projection is not supported") }
        let bytes = try await tokens.token(
            for: pod, audience: token["audience"]?.string ?? "", seconds: token["expirationSeconds"]?.int ?? 3600)
        return [token["path"]?.string ?? "token": Self.credentialFile(bytes, mode, pod)]
    }

    /// Builds a file for a token or certificate. If the pod has a common user or an `fsGroup`, the mode is 0600 instead
    /// of `mode`, so that other users cannot read it.
    private static func credentialFile(_ bytes: [UInt8], _ mode: UInt32, _ pod: JSON) -> ProjectedFile {
        let user = commonUser(of: pod)
        let isRestricted = user != nil || pod["spec", "securityContext", "fsGroup"]?.int != nil
        return ProjectedFile(bytes: bytes, mode: isRestricted ? 0o600 : mode, user: user)
    }

    private func certificateFiles(
        _ source: JSON, _ credentials: PodCertificates.Credentials, _ mode: UInt32, _ pod: JSON
    ) -> [String: ProjectedFile] {
        let contentByPathField = [
            "credentialBundlePath": credentials.key + credentials.chain, "keyPath": credentials.key,
            "certificateChainPath": credentials.chain
        ]
        var files: [String: ProjectedFile] = [:]
        for (member, text) in contentByPathField {
            guard let path = source[member]?.string?.nonEmpty else { continue }
            files[path] = Self.credentialFile(Array(text.utf8), mode, pod)
        }
        return files
    }

    /// Returns the `runAsUser` that all the pod's containers share, or nil if they differ or one has none.
    static func commonUser(of pod: JSON) -> UInt32? {
        let spec = pod["spec"] ?? .null
        let containers = (spec["initContainers"]?.elements ?? []) + (spec["containers"]?.elements ?? [])
        let podUser = spec["securityContext", "runAsUser"]?.int
        let users = Set(containers.map { $0["securityContext", "runAsUser"]?.int ?? podUser })
        guard users.count == 1, let user = users.first ?? nil else { return nil }
        return UInt32(exactly: user)
    }

    /// Returns a file for each key of a ConfigMap or Secret, or only for the keys that `source` lists as `items`.
    private func objectFiles(
        _ kind: ObjectName.Kind, _ name: String, _ source: JSON, _ mode: UInt32, _ pod: JSON
    )
        async throws -> [String: ProjectedFile]
    {
        let isOptional = source["optional"]?.bool == true
        guard let bytes = try await objects.get(ObjectName(kind, pod.namespace, name)) else {
            if isOptional { return [:] }
            throw VolumeError("\(kind.rawValue) \"\(name)\" not found")
        }
        guard let items = source["items"]?.array, !items.isEmpty else {
            return bytes.mapValues { ProjectedFile(bytes: $0, mode: mode) }
        }
        var files: [String: ProjectedFile] = [:]
        for item in items {
            let key = item["key"]?.string ?? ""
            guard let value = bytes[key] else {
                if isOptional { continue }
                throw VolumeError("references non-existent \(kind == .configMap ? "config" : "secret") key: \(key)")
            }
            let itemMode = item["mode"]?.int.map { UInt32(truncatingIfNeeded: $0) & 0o777 } ?? mode
            files[item["path"]?.string ?? key] = ProjectedFile(bytes: value, mode: itemMode)
        }
        return files
    }

    private func downwardAPIFiles(
        _ source: JSON, _ mode: UInt32, _ pod: JSON, _ facts: PodFacts
    ) throws -> [String:
        ProjectedFile]
    {
        var files: [String: ProjectedFile] = [:]
        for item in source["items"]?.elements ?? [] {
            let text: String
            if let path = item["fieldRef", "fieldPath"]?.string {
                guard let value = DownwardFields.value(path, pod, facts) else {
                    throw VolumeError("unsupported fieldPath: \(path)")
                }
                text = value
            } else {
                text = try DownwardFields.resource(item["resourceFieldRef"] ?? .null, pod, container: nil, facts)
            }
            let itemMode = item["mode"]?.int.map { UInt32(truncatingIfNeeded: $0) & 0o777 } ?? mode
            files[item["path"]?.string ?? ""] = ProjectedFile(bytes: Array(text.utf8), mode: itemMode)
        }
        return files
    }
}
