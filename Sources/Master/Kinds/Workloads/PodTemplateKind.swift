// Validation of standalone PodTemplate objects.
import API
import Objects

struct PodTemplateKind: StoredKind {
    init() {}
    var hasGeneration: Bool { true }
    var deleteReturnsObject: Bool { true }

    func warnings(_ write: WriteRequest) -> [String] { PodWarnings.forTemplate(write, at: "template") }

    func check(_ object: JSON, _ issues: inout Issues) {
        PodSpecValidation.validateTemplate(object["template"], at: "template", &issues)
    }

    /// Reports only errors that the stored template did not have.
    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        PodSpecValidation.validateTemplate(new["template"], replacing: old["template"], at: "template", &issues)
    }
}
