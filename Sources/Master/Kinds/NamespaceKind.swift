// Validation and lifecycle rules of Namespaces. A new one is Active and has the finalizer `kubernetes`. It is deleted
// only after `namespaces/finalize` has removed that finalizer.
import API
import Objects

struct NamespaceKind: StoredKind {
    var nameRule: NameRule { .label }
    var isNamespaced: Bool { false }
    var hasStatus: Bool { true }
    var deleteReturnsObject: Bool { true }
    static let nameLabel = "kubernetes.io/metadata.name"

    func prepareNewObject(_ write: inout WriteRequest) {
        write.object["status"] = ["phase": "Active"]
        var finalizers = write.object["spec", "finalizers"]?.elements ?? []
        if !finalizers.contains("kubernetes") { finalizers.append("kubernetes") }
        write.object["spec", "finalizers"] = .array(finalizers)
        if !write.object.name.isEmpty {
            write.object["metadata", "labels", Self.nameLabel] = .string(write.object.name)
        }
    }

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        if subresource != "finalize" { write.object["spec"] = old["spec"] }
        write.object["metadata", "labels", Self.nameLabel] = .string(old.name)
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        for finalizer in object["spec", "finalizers"]?.elements ?? [] {
            validateFinalizer(finalizer, at: "spec.finalizers", &issues)
        }
    }

    private func validateFinalizer(_ finalizer: JSON, at path: FieldPath, _ issues: inout Issues) {
        let name = finalizer.string ?? ""
        // `invalid` adds one error per problem in the list, so none for a valid value.
        issues.invalid(path, finalizer, Names.qualifiedName(name))
        if !name.contains("/") && !["kubernetes", "orphan", "foregroundDeletion"].contains(name) {
            issues.invalid(path, finalizer, "name is neither a standard finalizer name nor is it fully qualified")
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource == "finalize" {
            for (i, finalizer) in (new["spec", "finalizers"]?.elements ?? []).enumerated() {
                validateFinalizer(finalizer, at: FieldPath("spec.finalizers")[i], &issues)
            }
        }
        if subresource == "status" {
            let phase = new["status", "phase"]?.string ?? ""
            if !new.isBeingDeleted && phase != "Active" && !phase.isEmpty {
                issues.invalid("status.Phase", .string(phase), "may only be 'Active' if `deletionTimestamp` is empty")
            }
            if new.isBeingDeleted && phase != "Terminating" {
                issues.invalid(
                    "status.Phase", .string(phase), "may only be 'Terminating' if `deletionTimestamp` is not empty")
            }
        }
    }
}
