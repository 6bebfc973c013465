// The admission plugin RuntimeClass: adds the class's overhead and scheduling constraints to a pod, and rejects an
// unknown class.
import API
import Objects

struct RuntimeClassAdmission: AdmissionPlugin {
    private static let overheadMismatchMessage =
        "pod rejected: Pod's Overhead doesn't match RuntimeClass's defined Overhead"

    func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard write.isCore("pods"), write.operation == .create, let classObject = try runtimeClass(write, reader) else {
            return
        }
        if let overhead = classObject["overhead", "podFixed"] {
            let podValue = write.object["spec", "overhead"]
            if let podValue, podValue.object?.isEmpty == false, !Self.haveEqualQuantities(podValue, overhead) {
                throw write.forbidden(Self.overheadMismatchMessage)
            }
            write.object["spec", "overhead"] = overhead
        }
        if let scheduling = classObject["scheduling"] { try applyScheduling(&write, scheduling) }
    }

    private func runtimeClass(_ write: WriteRequest, _ reader: any ObjectReader) throws(StatusError) -> JSON? {
        guard let name = write.object["spec", "runtimeClassName"]?.string else { return nil }
        if let classObject = reader.get(.runtimeClasses, namespace: nil, name: name) { return classObject }
        throw write.forbidden("pod rejected: RuntimeClass \(Go.quote(name)) not found")
    }

    private func applyScheduling(_ write: inout WriteRequest, _ scheduling: JSON) throws(StatusError) {
        for member in scheduling["nodeSelector"]?.sortedMembers ?? [] {
            if let podValue = write.object["spec", "nodeSelector", member.key], podValue != member.value {
                throw write.forbidden(
                    "conflict: runtimeClass.scheduling.nodeSelector[\(member.key)] = \(member.value.string ?? ""); "
                        + "pod.spec.nodeSelector[\(member.key)] = \(podValue.string ?? "")")
            }
            write.object["spec", "nodeSelector", member.key] = member.value
        }
        let tolerations = write.object["spec"]?[list: "tolerations"] ?? []
        let added = scheduling[list: "tolerations"].filter { !tolerations.contains($0) }
        if !added.isEmpty { write.object["spec", "tolerations"] = .array(tolerations + added) }
    }

    /// A pod's overhead may come only from its RuntimeClass.
    func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard write.isCore("pods"), write.operation == .create else { return }
        let podValue = write.object["spec", "overhead"]
        let name = write.object["spec", "runtimeClassName"]?.string ?? ""
        let overhead = reader.get(.runtimeClasses, namespace: nil, name: name)?["overhead", "podFixed"]
        if let overhead {
            guard let podValue, Self.haveEqualQuantities(podValue, overhead) else {
                throw write.forbidden(Self.overheadMismatchMessage)
            }
        } else if podValue != nil {
            throw write.forbidden(
                "pod rejected: Pod Overhead set without corresponding RuntimeClass defined Overhead")
        }
    }

    private static func haveEqualQuantities(_ left: JSON, _ right: JSON) -> Bool {
        let leftMembers = left.object?.members ?? []
        return leftMembers.count == right.object?.count
            && leftMembers.allSatisfy { member in
                Quantity(member.value).map { $0 == Quantity(right[member.key]) } ?? false
            }
    }
}
