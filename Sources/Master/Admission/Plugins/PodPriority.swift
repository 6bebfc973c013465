// The admission plugin Priority: resolves a pod's `priorityClassName` to its numeric priority. A pod without a class
// gets the global default, or zero.
import API
import Kinds
import Objects

struct PodPriority: AdmissionPlugin {
    func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard write.isCore("pods") else { return }
        if write.operation == .update, let old = write.old {
            for member in ["priority", "preemptionPolicy"] where write.object["spec", member] == nil {
                write.object["spec", member] = old["spec", member]
            }
        }
        guard write.operation == .create else { return }
        let className = write.object["spec", "priorityClassName"]?.string ?? ""
        let priorityClass =
            className.isEmpty
            ? Self.globalDefaultClass(reader) : reader.get(.priorityClasses, namespace: nil, name: className)
        // The system classes have fixed values, so they work even before their objects exist.
        if !className.isEmpty && priorityClass == nil && PriorityClassKind.systemPriorities[className] == nil {
            throw write.forbidden("no PriorityClass with name \(className) was found")
        }
        let value = priorityClass?["value"]?.int ?? PriorityClassKind.systemPriorities[className] ?? 0
        if className.isEmpty, let priorityClass {
            write.object["spec", "priorityClassName"] = .string(priorityClass.name)
        }
        if let requested = write.object["spec", "priority"]?.int, requested != value {
            throw write.forbidden(
                "the integer value of priority (\(requested)) must not be provided in pod spec; "
                    + "priority admission controller computed \(value) "
                    + "from the given PriorityClass name")
        }
        write.object["spec", "priority"] = .int(value)
        try setPreemptionPolicy(&write, priorityClass)
    }

    private func setPreemptionPolicy(_ write: inout WriteRequest, _ priorityClass: JSON?) throws(StatusError) {
        let policy = priorityClass?["preemptionPolicy"]?.string ?? "PreemptLowerPriority"
        if let requested = write.object["spec", "preemptionPolicy"]?.string, requested != policy {
            throw write.forbidden(
                "the string value of PreemptionPolicy (\(requested)) must not be provided in pod spec; "
                    + "priority admission controller computed \(policy) "
                    + "from the given PriorityClass name")
        }
        write.object["spec", "preemptionPolicy"] = .string(policy)
    }

    /// The PriorityClass with `globalDefault`. If there are several, the one with the lowest value is used.
    private static func globalDefaultClass(_ reader: any ObjectReader) -> JSON? {
        reader.list(.priorityClasses, namespace: nil).filter { $0["globalDefault"]?.bool == true }
            .min { ($0["value"]?.int ?? 0) < ($1["value"]?.int ?? 0) }
    }

    /// Rejects a second default PriorityClass.
    func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard write.attributes.group == "scheduling.k8s.io", write.attributes.resource == "priorityclasses",
            write.operation != .delete,
            write.object["globalDefault"]?.bool == true,
            let other = reader.list(.priorityClasses, namespace: nil).first(where: {
                $0["globalDefault"]?.bool == true && (write.operation == .create || $0.name != write.object.name)
            })
        else { return }
        throw write.forbidden(
            "PriorityClass \(other.name) is already marked as default. Only one default can exist")
    }
}
