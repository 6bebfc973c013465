// A spare image is pulled by its digest, so it has no tag on the node. The leader writes into the Node for which tag of
// which workload it stands (decision 0122). No I/O.
import API
import CRI

struct SpareDigests: Sendable {
    private struct Entry: Sendable {
        /// The UID of the pods' controller.
        var owner: String
        /// As `repository:tag`.
        var tag: String
        /// As `repository@digest`.
        var image: String
    }

    /// Its value has one `OWNER-UID/repository:tag@digest` for each entry, with commas between them.
    private static let annotation: String = "tern.local/spare-digests"

    private let entries: [Entry]

    /// Malformed entries are left out.
    init(of node: JSON) {
        let text: String = node["metadata", "annotations", Self.annotation]?.string ?? ""
        entries = text.split(separator: ",").compactMap { entry -> Entry? in
            let parts: [Substring] = entry.split(separator: "/", maxSplits: 1)
            guard parts.count == 2, let name = ImageReference(String(parts[1])), !name.digest.isEmpty else {
                return nil
            }
            return Entry(
                owner: String(parts[0]), tag: "\(name.repository):\(name.tag)",
                image: "\(name.repository)@\(name.digest)")
        }
    }

    /// The spare image that stands for this name in the pod; nil if there is none.
    func image(for name: String, in pod: JSON) -> String? {
        let (owner, tag): (String?, String) = (pod.controllerReference?["uid"]?.string, ImageReference.qualified(name))
        return entries.first { $0.owner == owner && $0.tag == tag }?.image
    }

    /// Adds to each spare image the tags for which it stands, because the scheduler looks for those.
    func tagged(_ images: [Image]) -> [Image] {
        let present: Set<String> = Set(images.flatMap(\.tags))
        return images.map { image in
            var image: Image = image
            let tags: [String] = entries.filter { image.digests.contains($0.image) }.map(\.tag)
            image.tags += Set(tags).subtracting(present).sorted()
            return image
        }
    }
}
