// Validation of Events. `v1` and `events.k8s.io/v1` are the same stored object with different field names, and the
// newer version is validated more strictly. In `v1`, the metadata is validated only if nothing else is wrong.
import API
import Objects

struct EventKind: StoredKind {
    var nameRule: NameRule { .pathSegment }
    var createsOnUpdate: Bool { true }
    /// The limit for `reportingInstance`, `action` and `reason`, not for the Event's own name.
    private static let nameBytesMax = 128
    private static let noteBytesMax = 1024

    /// As in upstream, only the newer version requires finalizers to be standard or to have a domain prefix.
    func requiresQualifiedFinalizers(of object: JSON) -> Bool { EventFields(object).isEventsAPI }

    func validateCreate(_ write: WriteRequest) -> [FieldError] {
        var issues = Issues()
        check(write.object, &issues)
        // `check` has validated the metadata of the newer version. As in upstream, that of `v1` is validated last, and
        // only if nothing else is wrong.
        guard issues.isEmpty && !EventFields(write.object).isEventsAPI else { return issues.list }
        return Metadata.check(write.object, nameRule: nameRule, isNamespaced: true, requiresQualifiedFinalizers: false)
    }

    /// Adds the empty fields that upstream always serializes in the core version.
    func prepareNewObject(_ write: inout WriteRequest) {
        guard write.object.apiVersion == "v1" else { return }
        for field in ["reportingComponent", "reportingInstance"] where write.object[field] == nil {
            write.object[field] = ""
        }
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        let event = EventFields(object)
        validateCommonFields(event, &issues)
        guard event.isEventsAPI else { return }
        issues.add(Metadata.check(object, nameRule: .subdomain, isNamespaced: true))
        validateSeries(event, &issues)
        if !event.has("eventTime") { issues.required("eventTime") }
        let type = event[text: "type"]
        if type != "Normal" && type != "Warning" { issues.invalid("type", "", "has invalid value: \(type)") }
        for field in ["firstTimestamp", "lastTimestamp"] where event.has(field) {
            issues.invalid(FieldPath(field), "", "needs to be unset")
        }
        if (event["count"]?.int ?? 0) != 0 { issues.invalid("count", "", "needs to be unset") }
        let source = event["source"] ?? [:]
        if !source[text: "component"].isEmpty || !source[text: "host"].isEmpty {
            issues.invalid("source", "", "needs to be unset")
        }
    }

    /// Runs the checks that both versions share. An event with `eventTime` must also have the other fields that came
    /// with `events.k8s.io`.
    private func validateCommonFields(_ event: EventFields, _ issues: inout Issues) {
        let involvedNamespace = event["involvedObject"]?[text: "namespace"] ?? ""
        let hasEventTime = event.has("eventTime")
        let isNamespaceAllowed: Bool
        if involvedNamespace.isEmpty {
            // The involved object is cluster-scoped.
            isNamespaceAllowed = event.namespace == "default" || (hasEventTime && event.namespace == "kube-system")
        } else {
            // An event without `eventTime` must be in the namespace of its involved object.
            isNamespaceAllowed = hasEventTime || involvedNamespace == event.namespace
        }
        if !isNamespaceAllowed {
            issues.invalid("involvedObject.namespace", .string(involvedNamespace), "does not match event.namespace")
        }
        guard hasEventTime else { return }
        let controller = event[text: "reportingController"]
        let path = FieldPath(event.isEventsAPI ? "reportingController" : "reportingComponent")
        if controller.isEmpty { issues.required(path) }
        // Adds one error for each problem of the name, so none for a valid name.
        issues.invalid(path, .string(controller), Names.qualifiedName(controller))
        for field in ["reportingInstance", "action", "reason"] {
            if event[text: field].isEmpty { issues.required(FieldPath(field)) }
            validateLength(event, field, Self.nameBytesMax, &issues)
        }
        validateLength(event, "message", Self.noteBytesMax, &issues)
    }

    private func validateLength(_ event: EventFields, _ field: String, _ max: Int, _ issues: inout Issues) {
        if event[text: field].utf8.count > max {
            issues.invalid(FieldPath(field), "", "can have at most \(max) characters")
        }
    }

    private func validateSeries(_ event: EventFields, _ issues: inout Issues) {
        guard let series = event["series"], !series.isNull else { return }
        if (series["count"]?.int ?? 0) < 2 { issues.invalid("series.count", "", "should be at least 2") }
        if !series.has("lastObservedTime") { issues.required("series.lastObservedTime") }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        let event = EventFields(new)
        let oldEvent = EventFields(old)
        validateCommonFields(event, &issues)
        guard event.isEventsAPI else { return }
        if event["series"] != oldEvent["series"] { validateSeries(event, &issues) }
        for field in [
            "involvedObject", "reason", "message", "source", "firstTimestamp", "lastTimestamp", "count", "type",
            "eventTime", "action", "related", "reportingController", "reportingInstance"
        ] {
            let new = event.printedValue(field)
            if new != oldEvent.printedValue(field) { issues.invalid(FieldPath(field), new, "field is immutable") }
        }
    }
}

/// The fields of an event under the names that Kubernetes' messages use, whatever its version.
private struct EventFields {
    private let object: JSON
    /// Whether the event is in the form of `events.k8s.io`, not of the core `v1`.
    let isEventsAPI: Bool

    init(_ object: JSON) {
        self.object = object
        isEventsAPI = object.apiVersion.hasPrefix("events.k8s.io/")
    }

    /// The name in `events.k8s.io` of each core field that is named differently there.
    private static let eventsAPINames = [
        "involvedObject": "regarding", "message": "note", "source": "deprecatedSource", "count": "deprecatedCount",
        "firstTimestamp": "deprecatedFirstTimestamp", "lastTimestamp": "deprecatedLastTimestamp"
    ]

    private func versionedName(_ field: String) -> String {
        if isEventsAPI { return Self.eventsAPINames[field] ?? field }
        return field == "reportingController" ? "reportingComponent" : field
    }

    private static let referenceFields: Set<String> = ["involvedObject", "related"]
    private static let timeFields: Set<String> = ["firstTimestamp", "lastTimestamp", "eventTime"]

    /// A field's value as error messages show it. An absent string is shown as empty.
    func printedValue(_ field: String) -> JSON {
        let value = self[field]
        switch field {
        case "count": return value ?? 0
        case "source": return (value ?? [:]).printed(["component", "host"], stringFields: ["component", "host"])
        case "related" where value == nil || value == .null: return .null
        case _ where Self.referenceFields.contains(field):
            let fields = ["kind", "namespace", "name", "uid", "apiVersion", "resourceVersion", "fieldPath"]
            return (value ?? [:]).printed(fields, stringFields: Set(fields))
        case _ where Self.timeFields.contains(field): return value ?? .null
        case _ where value == nil || value == .null: return ""
        default: return value ?? ""
        }
    }

    var namespace: String { object.namespace }
    subscript(field: String) -> JSON? { object[versionedName(field)] }
    subscript(text field: String) -> String { object[text: versionedName(field)] }
    func has(_ field: String) -> Bool { object.has(versionedName(field)) }
}
