// Validation of Events. `v1` and `events.k8s.io/v1` are the same stored object with different field names, and the
// newer version is validated more strictly. In `v1`, the metadata is validated only if nothing else is wrong.
import API
import Objects

struct EventKind: StoredKind {
    init() {}
    var names: NameRule { .pathSegment }
    var createsOnUpdate: Bool { true }
    private static let nameBytesMax = 128
    private static let noteBytesMax = 1024

    /// As in upstream, only the newer version requires finalizers to be standard or to have a domain prefix.
    func requiresQualifiedFinalizers(of object: JSON) -> Bool { EventFields(object).isStrict }

    func validateCreate(_ write: WriteRequest) -> [FieldError] {
        var issues = Issues()
        check(write.object, &issues)
        // `check` has validated the metadata of the newer version. As in upstream, that of `v1` is validated last, and
        // only if nothing else is wrong.
        guard issues.isEmpty && !EventFields(write.object).isStrict else { return issues.list }
        return Metadata.check(write.object, names: names, isNamespaced: true, requiresQualifiedFinalizers: false)
    }

    /// Adds the empty fields that upstream always serializes in the core version.
    func fill(_ write: inout WriteRequest) {
        guard write.object.apiVersion == "v1" else { return }
        for member in ["reportingComponent", "reportingInstance"] where write.object[member] == nil {
            write.object[member] = ""
        }
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        let event = EventFields(object)
        common(event, &issues)
        guard event.isStrict else { return }
        issues.add(Metadata.check(object, names: .subdomain, isNamespaced: true))
        series(event, &issues)
        if !event.has("eventTime") { issues.required("eventTime") }
        let type = event[text: "type"]
        if type != "Normal" && type != "Warning" { issues.invalid("type", "", "has invalid value: \(type)") }
        for member in ["firstTimestamp", "lastTimestamp"] where event.has(member) {
            issues.invalid(FieldPath(member), "", "needs to be unset")
        }
        if event["count"]?.int ?? 0 != 0 { issues.invalid("count", "", "needs to be unset") }
        let source = event["source"] ?? [:]
        if !source[text: "component"].isEmpty || !source[text: "host"].isEmpty {
            issues.invalid("source", "", "needs to be unset")
        }
    }

    /// Runs the checks that both versions share. An event with `eventTime` must also have the other fields that came
    /// with `events.k8s.io`.
    private func common(_ event: EventFields, _ issues: inout Issues) {
        let involvedNamespace = event["involvedObject"]?[text: "namespace"] ?? ""
        let isTimed = event.has("eventTime")
        let isNamespaceAllowed: Bool
        if involvedNamespace.isEmpty {
            // The involved object is cluster-scoped.
            isNamespaceAllowed = event.namespace == "default" || (isTimed && event.namespace == "kube-system")
        } else {
            // An event without `eventTime` must be in the namespace of its involved object.
            isNamespaceAllowed = isTimed || involvedNamespace == event.namespace
        }
        if !isNamespaceAllowed {
            issues.invalid("involvedObject.namespace", .string(involvedNamespace), "does not match event.namespace")
        }
        guard isTimed else { return }
        let controller = event[text: "reportingController"]
        let path = FieldPath(event.isStrict ? "reportingController" : "reportingComponent")
        if controller.isEmpty { issues.required(path) }
        // Adds one error for each problem of the name, so none for a valid name.
        issues.invalid(path, .string(controller), Names.qualifiedName(controller))
        for member in ["reportingInstance", "action", "reason"] {
            if event[text: member].isEmpty { issues.required(FieldPath(member)) }
            limit(event, member, Self.nameBytesMax, &issues)
        }
        limit(event, "message", Self.noteBytesMax, &issues)
    }

    private func limit(_ event: EventFields, _ member: String, _ max: Int, _ issues: inout Issues) {
        if event[text: member].utf8.count > max {
            issues.invalid(FieldPath(member), "", "can have at most \(max) characters")
        }
    }

    private func series(_ event: EventFields, _ issues: inout Issues) {
        guard let series = event["series"], !series.isNull else { return }
        if series["count"]?.int ?? 0 < 2 { issues.invalid("series.count", "", "should be at least 2") }
        if !series.has("lastObservedTime") { issues.required("series.lastObservedTime") }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        let event = EventFields(new)
        let before = EventFields(old)
        common(event, &issues)
        guard event.isStrict else { return }
        if event["series"] != before["series"] { series(event, &issues) }
        for member in [
            "involvedObject", "reason", "message", "source", "firstTimestamp", "lastTimestamp", "count", "type",
            "eventTime", "action", "related", "reportingController", "reportingInstance"
        ] {
            let new = event.shown(member)
            if new != before.shown(member) { issues.invalid(FieldPath(member), new, "field is immutable") }
        }
    }
}

/// The members of an event under the names that Kubernetes' messages use, whatever its version.
private struct EventFields {
    private let object: JSON
    let isStrict: Bool

    init(_ object: JSON) {
        self.object = object
        isStrict = object.apiVersion.hasPrefix("events.k8s.io/")
    }

    private static let newer = [
        "involvedObject": "regarding", "message": "note", "source": "deprecatedSource", "count": "deprecatedCount",
        "firstTimestamp": "deprecatedFirstTimestamp", "lastTimestamp": "deprecatedLastTimestamp"
    ]

    private func name(_ member: String) -> String {
        if isStrict { return Self.newer[member] ?? member }
        return member == "reportingController" ? "reportingComponent" : member
    }

    private static let references: Set<String> = ["involvedObject", "related"]
    private static let times: Set<String> = ["firstTimestamp", "lastTimestamp", "eventTime"]

    /// A field's value as error messages show it. An absent string is shown as empty.
    func shown(_ member: String) -> JSON {
        let value = self[member]
        switch member {
        case "count": return value ?? 0
        case "source": return (value ?? [:]).printed(["component", "host"], stringFields: ["component", "host"])
        case "related" where value == nil || value == .null: return .null
        case _ where Self.references.contains(member):
            let fields = ["kind", "namespace", "name", "uid", "apiVersion", "resourceVersion", "fieldPath"]
            return (value ?? [:]).printed(fields, stringFields: Set(fields))
        case _ where Self.times.contains(member): return value ?? .null
        case _ where value == nil || value == .null: return ""
        default: return value ?? ""
        }
    }

    var namespace: String { object.namespace }
    subscript(member: String) -> JSON? { object[name(member)] }
    subscript(text member: String) -> String { object[text: name(member)] }
    func has(_ member: String) -> Bool { object.has(name(member)) }
}
