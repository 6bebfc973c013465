// Validation of standalone PodTemplate objects.
import API
import Objects

struct PodTemplateKind: StoredKind {
    private let podSpec: [String] = ["template", "spec"]
    var hasGeneration: Bool { true }
    var deleteReturnsObject: Bool { true }

    func prepareNewObject(_ write: inout WriteRequest) { GatedFields.drop(&write.object, at: podSpec, old: nil) }

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        GatedFields.drop(&write.object, at: podSpec, old: old)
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
