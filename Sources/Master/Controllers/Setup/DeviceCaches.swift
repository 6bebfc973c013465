// The controllers' caches of ResourceClaims, their templates and ResourceSlices.

import API

package struct DeviceCaches: Sendable {
    /// ResourceClaims, indexed by their controller as `owner:UID`, and by their devices' pools as `pool:DRIVER/NAME`.
    let claims: IndexedCache<JSON>
    let templates: IndexedCache<JSON>
    /// ResourceSlices, indexed by `DRIVER/POOL`.
    let slices: IndexedCache<TaintedDevices>

    init(_ registry: CacheRegistry) {
        claims = .wholeObjects(registry, InformerScope(.resourceClaims)) { claim in
            let owner: [String] = claim.controllerReference.map { ["owner:\($0["uid"]?.string ?? "")"] } ?? []
            return owner + Set(TaintedDevices.allocations(of: claim).map { "pool:\($0.pool)" }).sorted()
        }
        slices = IndexedCache(
            registry, InformerScope(.resourceSlices), transform: { TaintedDevices($0) }, identity: { ($0.uid, false) },
            indexes: { [$0.pool] })
        templates = .wholeObjects(registry, InformerScope(.resourceClaimTemplates))
    }
}
