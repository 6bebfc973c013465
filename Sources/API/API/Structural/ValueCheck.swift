// Checks values against a schema, with upstream's messages. The number of steps is limited, so that a schema with many
// alternatives cannot tie up a master with a large object. An update does not check unchanged values again, so that
// existing objects can still be updated under a stricter CRD.

package struct ValueCheck {
    /// The maximum number of values to check, counted once for each alternative. Upstream has no such limit.
    static let stepsMax = 5_000_000
    static let causesMax = 200

    package private(set) var causes: [StatusCause] = []
    /// The prefix of the paths of all causes. Messages do not contain it.
    private let base: String
    /// The path from the root to the current value.
    private var place: [String] = []
    private var steps = 0
    /// The number of passed checks. If all alternatives of `anyOf` or `oneOf` fail, the errors of the one with the
    /// highest number are reported.
    private var passed = 0

    package init(base: String = "") { self.base = base }

    private init(inside other: ValueCheck) {
        base = other.base
        place = other.place
        steps = other.steps
    }

    /// False if checking stopped early because `stepsMax` was exceeded.
    package var isComplete: Bool { steps <= Self.stepsMax }

    /// The current path as messages show it: `spec.items[0].name`.
    private var name: String {
        var text = ""
        for step in place { text += text.isEmpty || step.hasPrefix("[") ? step : ".\(step)" }
        return text
    }

    private func path(_ name: String) -> String {
        if name.isEmpty { return base.isEmpty ? "<nil>" : base }
        return base.isEmpty ? name : "\(base).\(name)"
    }

    private mutating func fail(_ reason: String, _ message: String, at name: String? = nil) {
        causes.append(StatusCause(reason: "FieldValue\(reason)", message: message, field: path(name ?? self.name)))
    }

    private mutating func invalid(_ value: JSON, _ detail: String) {
        fail("Invalid", "Invalid value: \(value.messageText): \(name) in body \(detail)")
    }

    /// Reports a violation of `allOf`, `anyOf`, `oneOf` or `not`. Upstream gives these no field path.
    private mutating func general(_ detail: String) {
        fail("Invalid", "Invalid value: \"\": \(detail)", at: "")
    }

    private mutating func wrongType(_ wanted: String, _ found: String) {
        fail(
            "TypeInvalid",
            "Invalid value: \(Go.quote(found)): \(name) in body must be of type \(wanted): \(Go.quote(found))")
    }

    /// Checks a value. `old` is the matching value before an update, if there is one.
    package mutating func check(_ value: JSON, _ schema: StructuralSchema, old: JSON? = nil) {
        steps += 1
        guard isComplete, causes.count < Self.causesMax else { return }
        if let old, old == value { return }
        let before = causes.count
        checkType(value, schema)
        if causes.count == before { passed += 1 }
        if let limits = schema.limits {
            alternatives(value, limits)
            if !value.isNull { scalar(value, schema, limits) }
            choices(value, schema, limits)
        }
        switch value {
        case .array(let values): array(values, schema, old)
        case .object(let object): self.object(object, schema, old)
        default: break
        }
    }

    static func typeName(_ value: JSON) -> String {
        switch value {
        case .null: "null"
        case .bool: "boolean"
        case .int: "integer"
        case .double: "number"
        case .string: "string"
        case .array: "array"
        case .object: "object"
        }
    }

    private mutating func checkType(_ value: JSON, _ schema: StructuralSchema) {
        let wanted = schema.isIntOrString ? "integer,string" : schema.type
        if wanted.isEmpty { return }
        let found = Self.typeName(value)
        switch (wanted, value) {
        case (_, .null): if !schema.isNullable { wrongType(wanted, found) }
        case ("number", .int), ("integer,string", .int), ("integer,string", .string): break
        case ("integer", .double), ("integer,string", .double):
            if value.int == nil {
                wrongType(wanted, found)
                if wanted == "integer" { general(Self.outOfRange(schema.limits?.format ?? "", name)) }
            }
        default: if wanted != found { wrongType(wanted, found) }
        }
    }

    private static func outOfRange(_ format: String, _ name: String) -> String {
        format.isEmpty
            ? "Checked value must be of type integer (default format) in \(name)"
            : "Checked value must be of type integer with format \(format) in \(name)"
    }
}

// Strings, numbers and enumerations.
extension ValueCheck {
    private mutating func scalar(_ value: JSON, _ schema: StructuralSchema, _ limits: ValueLimits) {
        switch value {
        case .string(let text): self.text(text, limits)
        case .int(let number):
            if schema.type == "integer", limits.format == "int32", Int32(exactly: number) == nil {
                general(Self.outOfRange(limits.format, name))
            }
            self.number(value, Double(number), limits)
        case .double(let number): self.number(value, number, limits)
        default: break
        }
    }

    private mutating func text(_ text: String, _ limits: ValueLimits) {
        steps += text.utf8.count / 64
        let length = limits.lengthMin == nil && limits.lengthMax == nil ? 0 : Int64(text.unicodeScalars.count)
        if let most = limits.lengthMax, length > most {
            fail("TooLong", "Too long: may not be more than \(most) bytes")
        } else if let least = limits.lengthMin, length < least {
            invalid(.string(text), "should be at least \(least) chars long")
        } else if !limits.pattern.isEmpty, limits.regex?.matches(text) != true {
            invalid(.string(text), "should match '\(limits.pattern)'")
        } else {
            passed += 1
        }
        if !limits.format.isEmpty, !TextFormat.matches(text, limits.format) { wrongType(limits.format, text) }
    }

    private mutating func number(_ value: JSON, _ number: Double, _ limits: ValueLimits) {
        let before = causes.count
        if let factor = limits.multipleOf, factor > 0 {
            let quotient = number / factor
            if abs(quotient - quotient.rounded()) > 1e-9 * max(1, abs(quotient)) {
                invalid(value, "should be a multiple of \(Self.shown(factor))")
            }
        }
        if let least = limits.minimum, limits.isMinimumExclusive ? number <= least : number < least {
            invalid(
                value, "should be greater than \(limits.isMinimumExclusive ? "" : "or equal to ")\(Self.shown(least))")
        }
        if let most = limits.maximum, limits.isMaximumExclusive ? number >= most : number > most {
            invalid(value, "should be less than \(limits.isMaximumExclusive ? "" : "or equal to ")\(Self.shown(most))")
        }
        if causes.count == before { passed += 1 }
    }

    private static func shown(_ number: Double) -> String {
        Int64(exactly: number).map { String($0) } ?? "\(number)"
    }

    private mutating func choices(_ value: JSON, _ schema: StructuralSchema, _ limits: ValueLimits) {
        guard !limits.choices.isEmpty, !(value.isNull && schema.isNullable) else { return }
        steps += limits.choices.count / 16
        if limits.choices.contains(value) {
            passed += 1
            return
        }
        let supported = limits.choices.map { Go.quote($0.string ?? $0.text) }.joined(separator: ", ")
        fail("NotSupported", "Unsupported value: \(value.messageText): supported values: \(supported)")
    }
}

// Lists and objects.
extension ValueCheck {
    private mutating func array(_ values: [JSON], _ schema: StructuralSchema, _ old: JSON?) {
        if let items = schema.items {
            let earlier = Self.byKeys(old, schema)
            for (index, item) in values.enumerated() {
                place.append("[\(index)]")
                check(item, items, old: earlier?[Self.key(item, schema)])
                place.removeLast()
                if !isComplete || causes.count >= Self.causesMax { return }
            }
        }
        let count = Int64(values.count)
        if let least = schema.limits?.itemsMin, count < least {
            invalid(.int(count), "should have at least \(least) items")
        }
        if let most = schema.limits?.itemsMax, count > most {
            fail("TooMany", "Too many: \(count): must have at most \(most) items")
        }
    }

    /// The elements of a keyed list by their keys, to match old and new ones.
    private static func byKeys(_ old: JSON?, _ schema: StructuralSchema) -> [JSON: JSON]? {
        guard case .map = schema.listType, let values = old?.array else { return nil }
        return Dictionary(values.map { (key($0, schema), $0) }, uniquingKeysWith: { first, _ in first })
    }

    /// The key fields of an element of a keyed list, as an object; null for other lists.
    static func key(_ item: JSON, _ schema: StructuralSchema) -> JSON {
        guard case .map(let keys) = schema.listType else { return .null }
        return .object(
            JSONObject(uniqueMembers: keys.compactMap { key in item[key].map { .init(key: key, value: $0) } }))
    }

    private mutating func object(_ object: JSONObject, _ schema: StructuralSchema, _ old: JSON?) {
        let count = Int64(object.count)
        if let least = schema.limits?.propertiesMin, count < least {
            invalid(.int(count), "should have at least \(least) properties")
        }
        if let most = schema.limits?.propertiesMax, count > most {
            fail("TooMany", "Too many: \(count): must have at most \(most) items")
        }
        let earlier = MemberIndex(old?.object)
        for member in object.members.sorted(by: { $0.key < $1.key }) {
            guard let inner = schema.member(member.key) else { continue }
            place.append(member.key)
            check(member.value, inner, old: earlier[member.key])
            place.removeLast()
            if !isComplete || causes.count >= Self.causesMax { return }
        }
        let required = schema.limits?.required ?? []
        if required.isEmpty { return }
        let present = Set(object.keys)
        for name in required where !present.contains(name) {
            place.append(name)
            fail("Required", "Required value")
            place.removeLast()
        }
    }
}

/// The members of an object by name, for repeated look-ups.
struct MemberIndex {
    private let members: [String: JSON]

    init(_ object: JSONObject?) {
        members = Dictionary(
            (object?.members ?? []).map { ($0.key, $0.value) }, uniquingKeysWith: { first, _ in first })
    }

    subscript(name: String) -> JSON? { members[name] }
}

// allOf, anyOf, oneOf, not.
extension ValueCheck {
    /// Checks a value against one alternative, with a separate list of causes and the shared step count.
    private mutating func attempt(_ value: JSON, _ schema: StructuralSchema) -> ValueCheck {
        var inner = ValueCheck(inside: self)
        inner.check(value, schema)
        steps = inner.steps
        return inner
    }

    private mutating func alternatives(_ value: JSON, _ limits: ValueLimits) {
        if !limits.anyOf.isEmpty { oneAtLeast(value, limits.anyOf) }
        if !limits.oneOf.isEmpty { exactlyOne(value, limits.oneOf) }
        if !limits.allOf.isEmpty {
            let all = limits.allOf.map { attempt(value, $0) }
            let failed = all.filter { !$0.causes.isEmpty }
            for one in failed { causes += one.causes }
            if !failed.isEmpty {
                let tail = failed.count == all.count ? ". None validated" : ""
                general("\(Go.quote(name)) must validate all the schemas (allOf)\(tail)")
            }
        }
        if let not = limits.not, attempt(value, not).causes.isEmpty {
            general("\(Go.quote(name)) must not validate the schema (not)")
        }
    }

    /// Reports the errors of the alternative that passed the most checks.
    private mutating func add(bestOf failed: [ValueCheck]) {
        var best: ValueCheck?
        for one in failed where best.map({ one.passed > $0.passed }) ?? true { best = one }
        causes += best?.causes ?? []
    }

    private mutating func oneAtLeast(_ value: JSON, _ schemas: [StructuralSchema]) {
        var failed: [ValueCheck] = []
        for schema in schemas {
            let one = attempt(value, schema)
            if one.causes.isEmpty { return }
            failed.append(one)
        }
        general("\(Go.quote(name)) must validate at least one schema (anyOf)")
        add(bestOf: failed)
    }

    private mutating func exactlyOne(_ value: JSON, _ schemas: [StructuralSchema]) {
        let all = schemas.map { attempt(value, $0) }
        let failed = all.filter { !$0.causes.isEmpty }
        let count = all.count - failed.count
        if count == 1 { return }
        let found = count == 0 ? "Found none valid" : "Found \(count) valid alternatives"
        general("\(Go.quote(name)) must validate one and only one schema (oneOf). \(found)")
        if count == 0 { add(bestOf: failed) }
    }
}
