// The admission plugin RuntimeClass: adds the class's overhead and scheduling constraints to a pod, and rejects an
// unknown class.
import API
import Objects

struct RuntimeClassAdmission: AdmissionPlugin {
    private static let mismatch = "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead"

    func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard write.isCore("pods"), write.operation == .create, let found = try runtimeClass(write, reader) else {
            return
        }
        if let overhead = found["overhead", "podFixed"] {
            let given = write.object["spec", "overhead"]
            if let given, given.object?.isEmpty == false, !Self.areEqual(given, overhead) {
                throw write.forbidden(Self.mismatch)
            }
            write.object["spec", "overhead"] = overhead
        }
        if let scheduling = found["scheduling"] { try place(&write, scheduling) }
    }

    private func runtimeClass(_ write: WriteRequest, _ reader: any ObjectReader) throws(StatusError) -> JSON? {
        guard let name = write.object["spec", "runtimeClassName"]?.string else { return nil }
        if let found = reader.get(.runtimeClasses, namespace: nil, name: name) { return found }
        throw write.forbidden("pod rejected: RuntimeClass \(Go.quote(name)) not found")
    }

    private func place(_ write: inout WriteRequest, _ scheduling: JSON) throws(StatusError) {
        for member in scheduling["nodeSelector"]?.sortedMembers ?? [] {
            if let given = write.object["spec", "nodeSelector", member.key], given != member.value {
                throw write.forbidden(
                    "conflict: runtimeClass.scheduling.nodeSelector[\(member.key)] = \(member.value.string ?? ""); "
                        + "pod.spec.nodeSelector[\(member.key)] = \(given.string ?? "")")
            }
            write.object["spec", "nodeSelector", member.key] = member.value
        }
        let given = write.object["spec"]?[list: "tolerations"] ?? []
        let more = scheduling[list: "tolerations"].filter { !given.contains($0) }
        if !more.isEmpty { write.object["spec", "tolerations"] = .array(given + more) }
    }

    /// A pod's overhead may come only from its RuntimeClass.
    func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard write.isCore("pods"), write.operation == .create else { return }
        let given = write.object["spec", "overhead"]
        let name = write.object["spec", "runtimeClassName"]?.string ?? ""
        let overhead = reader.get(.runtimeClasses, namespace: nil, name: name)?["overhead", "podFixed"]
        if let overhead {
            guard let given, Self.areEqual(given, overhead) else { throw write.forbidden(Self.mismatch) }
        } else if given != nil {
            throw write.forbidden(
                "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead")
        }
    }

    private static func areEqual(_ left: JSON, _ right: JSON) -> Bool {
        let (left, right) = (left.object?.members ?? [], right)
        return left.count == right.object?.count
            && left.allSatisfy { member in
                Quantity(member.value).map { $0 == Quantity(right[member.key]) } ?? false
            }
    }
}
