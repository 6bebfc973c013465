// Validation of standalone PodTemplate objects.
import API
import Objects

struct PodTemplateKind: StoredKind {
    var hasGeneration: Bool { true }
    var deleteReturnsObject: Bool { true }

    func prepareNewObject(_ write: inout WriteRequest) { dropGatedFields(&write.object, old: nil) }

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        dropGatedFields(&write.object, old: old)
    }

    private func dropGatedFields(_ object: inout JSON, old: JSON?) {
        guard var spec = object["template", "spec"] else { return }
        GatedFields.drop(&spec, old: old?["template", "spec"])
        object["template", "spec"] = spec
    }

    func warnings(_ write: WriteRequest) -> [String] { PodWarnings.forTemplate(write, at: "template") }

    func check(_ object: JSON, _ issues: inout Issues) {
        PodSpecValidation.validateTemplate(object["template"], at: "template", &issues)
    }

    /// Reports only errors that the stored template did not have.
    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        PodSpecValidation.validateTemplate(new["template"], replacing: old["template"], at: "template", &issues)
    }
}
