// Encodes a request as the SubjectAccessReview that authorization webhooks receive. No I/O.
import API
import Objects

enum AccessReviewEncoding {
    private static let verbsWithSelectors: Set<String> = ["list", "watch", "deletecollection"]

    /// The `spec` of the review. Empty string fields are included, because match conditions read them.
    static func specification(_ request: RequestAttributes) -> JSON {
        let user = request.user
        var spec: JSON = [
            "user": .string(user.name), "uid": .string(user.uid), "groups": .array(user.groups.map { .string($0) }),
            "extra": .object(
                JSONObject(
                    uniqueMembers: user.extra.sorted { $0.key < $1.key }.map { key, values in
                        .init(key: key, value: .array(values.map { .string($0) }))
                    }))
        ]
        guard request.isResourceRequest else {
            spec["nonResourceAttributes"] = ["path": .string(request.path), "verb": .string(request.verb)]
            return spec
        }
        var resource: JSON = [
            "namespace": .string(request.namespace), "verb": .string(request.verb), "group": .string(request.group),
            "version": .string(request.version), "resource": .string(request.resource),
            "subresource": .string(request.subresource), "name": .string(request.name)
        ]
        if verbsWithSelectors.contains(request.verb) {
            resource["fieldSelector"] = fieldSelectorJSON(request.fieldSelector)
            resource["labelSelector"] = labelSelectorJSON(request.labelSelector)
        }
        spec["resourceAttributes"] = resource
        return spec
    }

    /// Builds the SubjectAccessReview to send. Empty fields are omitted, as by Kubernetes' client.
    static func object(_ specification: JSON, version: String) -> JSON {
        var spec = specification.withoutEmpty ?? [:]
        // In v1beta1 the list of groups has the JSON name `group`.
        if version == "v1beta1" {
            spec["group"] = spec["groups"]
            spec["groups"] = nil
        }
        return [
            "kind": "SubjectAccessReview", "apiVersion": .string("authorization.k8s.io/\(version)"), "metadata": [:],
            "spec": spec, "status": ["allowed": false]
        ]
    }

    /// The size of the client-controlled fields.
    static func clientControlledBytes(_ specification: JSON) -> Int {
        let members = specification["resourceAttributes"] ?? specification["nonResourceAttributes"]
        return members?.serialized().count ?? 0
    }

    /// The requirements of a field selector. Returns nil if the selector is empty or does not parse; in that case the
    /// list request rejects it too.
    private static func fieldSelectorJSON(_ text: String) -> JSON? {
        guard !text.isEmpty else { return nil }
        do {
            let requirements = try FieldSelector(text, for: nil).requirements
            return selectorJSON(requirements.map { ($0.field, $0.isEqual ? "In" : "NotIn", [$0.value]) })
        } catch { return nil }
    }

    /// Like `fieldSelectorJSON`. Requirements with `>` or `<` are left out, because a review cannot express them.
    private static func labelSelectorJSON(_ text: String) -> JSON? {
        guard !text.isEmpty else { return nil }
        do {
            let requirements = try LabelSelector(text).requirements
            return selectorJSON(
                requirements.compactMap { requirement in
                    let name: String? =
                        switch requirement.op {
                        case .equals, .doubleEquals, .in: "In"
                        case .notEquals, .notIn: "NotIn"
                        case .exists: "Exists"
                        case .notExists: "DoesNotExist"
                        case .greater, .less: nil
                        }
                    return name.map { (requirement.key, $0, requirement.values) }
                })
        } catch { return nil }
    }

    private static func selectorJSON(_ requirements: [(key: String, name: String, values: [String])]) -> JSON? {
        if requirements.isEmpty { return nil }
        return [
            "requirements": .array(
                requirements.map { requirement in
                    var json: JSON = ["key": .string(requirement.key), "operator": .string(requirement.name)]
                    if !requirement.values.isEmpty { json["values"] = .array(requirement.values.map { .string($0) }) }
                    return json
                })
        ]
    }
}

extension JSON {
    /// The value without empty strings, lists and objects, which mean the same as missing ones. Nil if nothing is left.
    package var withoutEmpty: JSON? {
        switch self {
        case .string(""), .null: return nil
        case .array(let elements): return elements.isEmpty ? nil : .array(elements.map { $0.withoutEmpty ?? $0 })
        case .object(let object):
            let members = object.members.compactMap { member in
                member.value.withoutEmpty.map { JSONObject.Member(key: member.key, value: $0) }
            }
            return members.isEmpty ? nil : .object(JSONObject(uniqueMembers: members))
        default: return self
        }
    }
}
