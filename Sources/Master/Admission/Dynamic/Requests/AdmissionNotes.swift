// The warnings and audit annotations that admission attaches to a request.

/// Warnings and audit annotations that admission made for one request.
package struct AdmissionNotes: Sendable, Equatable {
    package var warnings: [String] = []
    package var annotations: [(key: String, value: String)] = []

    package init(warnings: [String] = [], annotations: [(key: String, value: String)] = []) {
        self.warnings = warnings
        self.annotations = annotations
    }

    package static func == (left: AdmissionNotes, right: AdmissionNotes) -> Bool {
        left.warnings == right.warnings
            && left.annotations.elementsEqual(right.annotations) { $0.key == $1.key && $0.value == $1.value }
    }
}
