// The ResourceClaims that a pod uses, as the controllers cache them.
import API

/// A pod's entries in `resourceClaims`.
package struct PodDeviceClaims: Sendable, Hashable {
    package struct Entry: Sendable, Hashable {
        package var name: String
        /// The name of the claim, from the pod's spec or, for a generated claim, its status; nil if there is no claim.
        package var claim: String?
        /// The ResourceClaimTemplate from which the claim is generated; nil if the spec names a claim.
        package var template: String?
        /// Whether the claim is determined: the spec names it, or the status names it or says that none is needed.
        package var isResolved: Bool
    }

    package var entries: [Entry] = []

    package init(_ json: JSON) {
        guard let specs = json["spec", "resourceClaims"]?.elements, !specs.isEmpty else { return }
        let statuses = json["status", "resourceClaimStatuses"]?.elements ?? []
        entries = specs.map { entry in
            let status = statuses.first { $0["name"] == entry["name"] }
            let specifiedClaim = entry["resourceClaimName"]?.string
            return Entry(
                name: entry["name"]?.string ?? "", claim: specifiedClaim ?? status?["resourceClaimName"]?.string,
                template: specifiedClaim == nil ? entry["resourceClaimTemplateName"]?.string : nil,
                isResolved: specifiedClaim != nil || status != nil)
        }
    }

    package var isEmpty: Bool { entries.isEmpty }

    /// The index entries for looking up the pod by claim and by template.
    /// `Caches` joins each pair to `KIND:NAMESPACE/NAME`.
    var indexes: [(kind: String, name: String)] {
        var all: [(kind: String, name: String)] = []
        for entry in entries {
            if let claim = entry.claim { all.append((kind: "devices", name: claim)) }
            if let template = entry.template { all.append((kind: "devicetemplate", name: template)) }
        }
        return all
    }
}
