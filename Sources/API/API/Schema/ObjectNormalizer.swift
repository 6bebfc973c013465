// Brings a custom resource into the form in which it is stored and served: removes unknown fields and meaningless
// nulls, and adds defaults. Runs on every write, and on a read if the definition has changed since the object was
// written. The cost is linear in the object and the defaults.

package struct ObjectNormalizer {
    /// The table with the ObjectMeta type, for embedded resources. Nil if their metadata was already checked on write.
    private let table: SchemaTable?
    private let fillsDefaults: Bool
    /// The paths of the removed fields, in the notation of strict validation.
    package private(set) var unknown: [String] = []
    /// The path from the root to the current value.
    private var place: [String] = []
    private static let unknownMax = 100

    package init(_ table: SchemaTable?, fillsDefaults: Bool = true) {
        self.table = table
        self.fillsDefaults = fillsDefaults
    }

    /// The schema's default value; nil if there is none or defaults are not being filled in.
    private func filling(_ schema: StructuralSchema?) -> JSON? { fillsDefaults ? schema?.defaultValue : nil }

    /// Prunes and defaults a whole resource according to `root`. Its metadata stays unchanged.
    package mutating func normalize(_ object: JSON, _ root: StructuralSchema) -> JSON {
        guard case .object(let members) = object else { return object }
        let result = self.object(members, root, isResource: true)
        unknown.sort()
        return .object(result)
    }

    private mutating func value(_ given: JSON, _ schema: StructuralSchema?) -> JSON {
        switch given {
        case .object(let object): .object(self.object(object, schema, isResource: schema?.isEmbedded == true))
        case .array(let values): .array(array(values, schema))
        default: given
        }
    }

    private mutating func array(_ values: [JSON], _ schema: StructuralSchema?) -> [JSON] {
        // Under `x-kubernetes-preserve-unknown-fields`, values without a schema stay.
        if schema?.isOpen == true && schema?.items == nil { return values }
        let items = schema?.items
        var result: [JSON] = []
        result.reserveCapacity(values.count)
        for (index, item) in values.enumerated() {
            place.append("[\(index)]")
            let present = item.isNull && items?.isNullable == false ? filling(items) ?? .null : item
            result.append(value(present, items))
            place.removeLast()
        }
        return result
    }

    private mutating func object(
        _ object: JSONObject, _ schema: StructuralSchema?, isResource: Bool
    ) -> JSONObject {
        var members: [JSONObject.Member] = []
        members.reserveCapacity(object.count)
        for member in object {
            if isResource && StructuralSchema.metaMembers.contains(member.key) {
                members.append(isRoot ? member : embedded(member))
                continue
            }
            if let kept = self.member(member, schema) { members.append(kept) }
        }
        guard let schema, schema.names.contains(where: { filling(schema.properties[$0]) != nil }) else {
            return JSONObject(uniqueMembers: members)
        }
        let present = Set(members.map(\.key))
        for name in schema.names where !present.contains(name) {
            guard let property = schema.properties[name], let filled = filling(property) else { continue }
            if isResource && StructuralSchema.metaMembers.contains(name) { continue }
            members.append(.init(key: name, value: value(filled, property)))
        }
        return JSONObject(uniqueMembers: members)
    }

    private var isRoot: Bool { place.isEmpty }

    /// Normalizes one member; nil if it must be removed.
    private mutating func member(_ member: JSONObject.Member, _ schema: StructuralSchema?) -> JSONObject.Member? {
        let known: StructuralSchema?
        if let schema, let property = schema.properties[member.key] {
            known = property
        } else {
            switch schema?.extra {
            case .schema(let inner): known = inner
            case .any: known = nil
            default:
                if schema?.isOpen == true { return member }
                report(member.key)
                return nil
            }
        }
        var present = member.value
        if present.isNull, let known, !known.isNullable {
            // The null counts as absent and is replaced by the default.
            guard let filled = filling(known) else { return nil }
            present = filled
        }
        place.append(place.isEmpty ? member.key : ".\(member.key)")
        defer { place.removeLast() }
        return .init(key: member.key, value: value(present, known))
    }

    private mutating func report(_ name: String) {
        guard unknown.count < Self.unknownMax else { return }
        unknown.append(place.joined() + (place.isEmpty ? name : ".\(name)"))
    }

    /// Removes unknown fields from the metadata of an embedded resource.
    private mutating func embedded(_ member: JSONObject.Member) -> JSONObject.Member {
        guard member.key == "metadata", let table, let type = table.type(named: Self.metadataType) else {
            return member
        }
        do throws(DecodeError) {
            let checked = try table.check(member.value, as: type)
            let prefix = place.joined() + ".metadata."
            unknown += checked.unknownPaths.map { prefix + $0 }
            return .init(key: member.key, value: checked.object)
        } catch {
            // Validation reports the error.
            return member
        }
    }

    package static let metadataType = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"
}
