// Reads the image names from an image archive of `docker save`, `podman save`, `buildx` or `skopeo`. No I/O.
import API

package enum SavedImages {
    /// Detects an archive's compression from its first bytes. Returns the command that decompresses it and the Debian
    /// package (`source`) that provides the command, or nil if the archive is not compressed.
    package static func unpacker(_ firstBytes: [UInt8]) -> (command: [String], source: String)? {
        let formats: [(magic: [UInt8], command: [String], source: String)] = [
            ([0x1f, 0x8b], ["gzip", "-dc"], "gzip"), ([0x28, 0xb5, 0x2f, 0xfd], ["zstd", "-qdc"], "zstd"),
            ([0xfd, 0x37, 0x7a, 0x58, 0x5a, 0], ["xz", "-dc"], "xz-utils"),
            (Array("BZh".utf8), ["bzip2", "-dc"], "bzip2")
        ]
        return formats.first { firstBytes.starts(with: $0.magic) }.map { ($0.command, $0.source) }
    }

    /// The names that the runtime will give to the images. `index` is the index.json of an OCI layout, and takes
    /// precedence over `manifest`, Docker's manifest.json. A bare tag is not a name.
    package static func names(index: JSON?, manifest: JSON?) -> [String] {
        guard let index else {
            return (manifest?.elements ?? []).flatMap { $0["RepoTags"]?.elements ?? [] }.compactMap(\.string)
        }
        return (index["manifests"]?.elements ?? []).compactMap { image in
            let annotations = image["annotations"]?.stringMap ?? [:]
            if let name = annotations["io.containerd.image.name"], !name.isEmpty { return name }
            let name = annotations["org.opencontainers.image.ref.name"] ?? ""
            return name.contains { "/:@".contains($0) } ? name : nil
        }
    }

    /// Returns the fully qualified name of an image, with registry and tag, or nil if `name` is not a valid reference.
    package static func qualifiedName(_ name: String) -> String? {
        guard let reference = ImageReference(name) else { return nil }
        let tag = reference.effectiveTag
        return reference.repository + (tag.isEmpty ? "" : ":\(tag)")
            + (reference.digest.isEmpty ? "" : "@\(reference.digest)")
    }
}
