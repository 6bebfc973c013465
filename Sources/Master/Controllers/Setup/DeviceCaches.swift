// The controllers' caches of ResourceClaims and their templates.

import API

package struct DeviceCaches: Sendable {
    let claims: Shelf<JSON>
    let templates: Shelf<JSON>

    init(_ shelves: ShelfRegister) {
        claims = .trees(shelves, InformerScope(.resourceClaims)) { claim in
            claim.controllerReference.map { ["owner:\($0["uid"]?.string ?? "")"] } ?? []
        }
        templates = .trees(shelves, InformerScope(.resourceClaimTemplates))
    }
}
