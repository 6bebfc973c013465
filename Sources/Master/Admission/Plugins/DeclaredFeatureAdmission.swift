// The plugin NodeDeclaredFeatureValidator. It refuses a resize that the pod's kubelet would ignore.
import API
import Objects

struct DeclaredFeatureAdmission: AdmissionPlugin {
    func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard write.resource == .pods, write.attributes.subresource == "resize", let old = write.old?["spec"],
            let spec = write.object["spec"], let name = spec["nodeName"]?.string, !name.isEmpty
        else { return }
        let needed: [DeclaredFeature] = DeclaredFeature.needed(toChange: old, into: spec)
        if needed.isEmpty { return }
        guard let node = reader.get(.nodes, namespace: nil, name: name) else {
            throw write.forbidden("node \(Go.quote(name)) not found")
        }
        let declared: Set<DeclaredFeature> = DeclaredFeature.declared(by: node)
        let missing: String = needed.filter { !declared.contains($0) }.map(\.rawValue).joined(separator: ", ")
        if missing.isEmpty { return }
        throw write.forbidden(
            "pod update requires features \(missing) which are not available on node \(Go.quote(name))")
    }
}
