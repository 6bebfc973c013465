// Field selectors: `metadata.name=a,status.phase!=Running`. Each kind supports only the fields that its row of the
// schema table lists; any other is rejected with upstream's message. Pure.

/// A field selector.
package struct FieldSelector: Sendable, Hashable {
    package struct Requirement: Sendable, Hashable {
        package var field: String
        /// True for `=` and `==`, false for `!=`.
        package var isEqual: Bool
        package var value: String

        package init(field: String, isEqual: Bool = true, value: String) {
            self.field = field
            self.isEqual = isEqual
            self.value = value
        }
    }

    package static let everything = FieldSelector(requirements: [])
    package static let requirementsMax = 1000

    package var requirements: [Requirement]
    /// Whether field names are plain paths, as for custom resources, without the special cases of built-in kinds.
    private var usesPlainPaths = false

    package init(requirements: [Requirement]) { self.requirements = requirements }

    /// Parses a selector and, unless `resource` is nil, checks that it supports the fields. Throws a 400 error.
    package init(_ text: String, for resource: ResourceSchema?) throws(StatusError) {
        requirements = []
        for part in Self.splitAtCommas(text) where !part.isEmpty {
            guard requirements.count < Self.requirementsMax else {
                throw Status.badRequest("too many field requirements")
            }
            guard let requirement = Self.parseRequirement(part) else {
                throw Status.badRequest("invalid selector: '\(text)'; can't understand '\(part)'")
            }
            requirements.append(requirement)
        }
        if let resource { try validateFields(for: resource) }
        // `custom` is set only for a kind that a CRD defines.
        usesPlainPaths = resource?.custom != nil
    }

    /// Rejects fields that the resource does not support, and renames a pod's legacy field `spec.host`.
    private mutating func validateFields(for resource: ResourceSchema) throws(StatusError) {
        let metadata = resource.isNamespaced ? ["metadata.name", "metadata.namespace"] : ["metadata.name"]
        for index in requirements.indices {
            if resource.definition == "io.k8s.api.core.v1.Pod", requirements[index].field == "spec.host" {
                requirements[index].field = "spec.nodeName"
            }
            let field = requirements[index].field
            if metadata.contains(field) || resource.selectableFields.contains(field) { continue }
            if resource.selectableFields.isEmpty && resource.custom == nil {
                let supported = metadata.map(Go.quote).joined(separator: ", ")
                throw Status.badRequest("\(Go.quote(field)) is not a known field selector: only \(supported)")
            }
            throw Status.badRequest("field label not supported: \(field)")
        }
    }

    /// Splits the text at commas that have no backslash before them.
    private static func splitAtCommas(_ text: String) -> [String] {
        var parts: [String] = [""]
        var isEscaped = false
        for character in text {
            if character == "," && !isEscaped {
                parts.append("")
                continue
            }
            parts[parts.count - 1].append(character)
            isEscaped = character == "\\" && !isEscaped
        }
        return parts
    }

    /// Parses `field=value`, `field==value` or `field!=value`; nil if it is malformed.
    private static func parseRequirement(_ part: String) -> Requirement? {
        for (separator, isEqual) in [("!=", false), ("==", true), ("=", true)] {
            guard let range = part.firstRange(of: separator) else { continue }
            // An earlier `=` is the real operator, as in `a=b!=c`.
            if separator == "=" || part[..<range.lowerBound].firstIndex(of: "=") == nil {
                guard let value = unescaped(part[range.upperBound...]) else { return nil }
                return Requirement(field: String(part[..<range.lowerBound]), isEqual: isEqual, value: value)
            }
        }
        return nil
    }

    /// Removes the escapes from a value. Returns nil for an invalid escape or an unescaped special character.
    private static func unescaped(_ text: Substring) -> String? {
        var value = ""
        var isEscaped = false
        for character in text {
            if isEscaped {
                guard character == "\\" || character == "," || character == "=" else { return nil }
                value.append(character)
                isEscaped = false
            } else if character == "\\" {
                isEscaped = true
            } else if character == "=" {
                return nil
            } else {
                value.append(character)
            }
        }
        return isEscaped ? nil : value
    }

    package var isEverything: Bool { requirements.isEmpty }

    package func matches(_ object: JSON) -> Bool {
        requirements.allSatisfy { requirement in
            let values =
                usesPlainPaths
                ? [Self.text(object.value(at: requirement.field.split(separator: ".").map(String.init)))]
                : Self.values(of: requirement.field, in: object)
            return values.contains(requirement.value) == requirement.isEqual
        }
    }

    /// The value that an `=` requirement demands of a field such as `metadata.name`; nil if there is no such
    /// requirement.
    package func required(_ field: String) -> String? {
        requirements.first { $0.field == field && $0.isEqual }?.value
    }

    package var text: String {
        requirements.map { "\($0.field)\($0.isEqual ? "=" : "!=")\(Self.escaped($0.value))" }.joined(separator: ",")
    }

    private static func escaped(_ value: String) -> String {
        value.reduce(into: "") { text, character in
            if character == "\\" || character == "," || character == "=" { text.append("\\") }
            text.append(character)
        }
    }

    /// The values of a selectable field in an object: usually one, but several for `status.podIPs`.
    package static func values(of field: String, in object: JSON) -> [String] {
        switch field {
        case "status.podIPs": return object["status", "podIPs"]?.elements.compactMap { $0["ip"]?.string } ?? [""]
        // The selector's name for a Job's `status.succeeded`.
        case "status.successful":
            return [text(object["status", "succeeded"]) == "" ? "0" : text(object["status", "succeeded"])]
        // This case and the next two are fields of Events, whose two API groups name the reporter differently.
        case "source": return [object["source", "component"]?.string ?? object["reportingComponent"]?.string ?? ""]
        case "reportingComponent":
            return [object["reportingComponent"]?.string ?? object["reportingController"]?.string ?? ""]
        case "reportingController":
            return [object["reportingController"]?.string ?? object["reportingComponent"]?.string ?? ""]
        case "spec.unschedulable", "spec.hostNetwork":
            let key = field == "spec.unschedulable" ? "unschedulable" : "hostNetwork"
            return [object["spec", key]?.bool == true ? "true" : "false"]
        default: return [text(object.value(at: path(field, in: object)))]
        }
    }

    /// The path of a field. It maps between `involvedObject` and `regarding`, because core and events.k8s.io Events are
    /// the same objects with different field names.
    private static func path(_ field: String, in object: JSON) -> [String] {
        var path = field.split(separator: ".").map(String.init)
        if path.first == "regarding", object["regarding"] == nil { path[0] = "involvedObject" }
        if path.first == "involvedObject", object["involvedObject"] == nil { path[0] = "regarding" }
        return path
    }

    private static func text(_ value: JSON?) -> String {
        switch value {
        case .string(let text): text
        case .int(let number): String(number)
        case .bool(let flag): flag ? "true" : "false"
        default: ""
        }
    }
}
