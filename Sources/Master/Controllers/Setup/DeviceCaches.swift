// The controllers' caches of ResourceClaims and their templates.

import API

package struct DeviceCaches: Sendable {
    /// ResourceClaims, indexed by their controller as `owner:UID`.
    let claims: IndexedCache<JSON>
    let templates: IndexedCache<JSON>

    init(_ registry: CacheRegistry) {
        claims = .wholeObjects(registry, InformerScope(.resourceClaims)) { claim in
            claim.controllerReference.map { ["owner:\($0["uid"]?.string ?? "")"] } ?? []
        }
        templates = .wholeObjects(registry, InformerScope(.resourceClaimTemplates))
    }
}
