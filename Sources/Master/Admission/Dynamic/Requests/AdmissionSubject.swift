// One request as webhooks and policies see it: Kubernetes' AdmissionRequest. No I/O.
import API
import Access
import CEL
import Objects

package struct AdmissionSubject: Sendable {
    package var operation: WriteRequest.Operation
    package var resource: GroupVersionResource
    package var subresource = ""
    package var kind: GroupVersionKind
    /// The object's namespace; for a Namespace its own name.
    package var namespace: String
    /// The object's name; empty if the server generates it.
    package var name: String
    /// The new object; null on delete.
    package var object: JSON
    /// The stored object; null on create.
    package var old: JSON
    /// CreateOptions, UpdateOptions or DeleteOptions.
    package var options: JSON
    package var user: UserInfo
    package var isDryRun = false

    package init(
        operation: WriteRequest.Operation, resource: GroupVersionResource, kind: GroupVersionKind, namespace: String,
        name: String, object: JSON, old: JSON, options: JSON, user: UserInfo
    ) {
        self.operation = operation
        self.resource = resource
        self.kind = kind
        self.namespace = namespace
        self.name = name
        self.object = object
        self.old = old
        self.options = options
        self.user = user
    }

    package var shape: RequestShape {
        RequestShape(operation, resource, subresource: subresource, isInNamespace: !namespace.isEmpty)
    }

    /// Builds the AdmissionRequest for the matched kind, without its objects and UID.
    func request(_ match: MatchedKind) -> JSON {
        var request: JSON = ["kind": Self.json(match.kind), "resource": Self.json(match.resource)]
        func add(_ member: String, _ text: String) { if !text.isEmpty { request[member] = .string(text) } }
        add("subResource", subresource)
        request["requestKind"] = Self.json(kind)
        request["requestResource"] = Self.json(resource)
        add("requestSubResource", subresource)
        add("name", name)
        add("namespace", namespace)
        request["operation"] = .string(operation.rawValue)
        request["userInfo"] = userInfo
        request["dryRun"] = .bool(isDryRun)
        request["options"] = options
        return request
    }

    /// Builds the AdmissionRequest with its objects, converted to the version of `match`.
    package func review(_ match: MatchedKind, _ schema: SchemaTable) -> JSON {
        var request = request(match)
        request["object"] = KindConversion.converted(object, to: match.kind, schema)
        request["oldObject"] = KindConversion.converted(old, to: match.kind, schema)
        return request
    }

    private var userInfo: JSON {
        var info: JSON = user.tree
        if user.name.isEmpty { info["username"] = nil }
        return info
    }

    private static func json(_ kind: GroupVersionKind) -> JSON {
        ["group": .string(kind.group), "version": .string(kind.version), "kind": .string(kind.kind)]
    }

    private static func json(_ resource: GroupVersionResource) -> JSON {
        [
            "group": .string(resource.group), "version": .string(resource.version),
            "resource": .string(resource.resource)
        ]
    }

    /// The 403 error with upstream's message.
    func forbidden(_ reason: String) -> StatusError {
        let objectName = object.name.isEmpty ? object["metadata", "generateName"]?.string ?? "" : object.name
        let fallbackName = objectName.isEmpty ? "Unknown" : objectName
        return Status.forbidden(resource, name.isEmpty ? fallbackName : name, reason)
    }
}

/// Converts objects between the versions of one resource.
enum KindConversion {
    static func converted(_ object: JSON, to kind: GroupVersionKind, _ schema: SchemaTable) -> JSON {
        if object.isNull || (object.apiVersion == kind.apiVersion && object.kind == kind.kind) { return object }
        var result = StoredForm.toStorageVersion(object)
        result["kind"] = .string(kind.kind)
        result["apiVersion"] = .string(kind.apiVersion)
        if let custom = schema.resource(kind: kind)?.custom { return custom.converted(result) }
        return StoredForm.fromStorageVersion(result, as: kind)
    }
}

/// Everything that admission needs besides the request itself.
package struct AdmissionContext: Sendable {
    package let schema: SchemaTable
    package let reader: any ObjectReader
    package let access: AccessControl
    package let consultation: Consultation

    package init(schema: SchemaTable, reader: any ObjectReader, access: AccessControl, consultation: Consultation) {
        self.schema = schema
        self.reader = reader
        self.access = access
        self.consultation = consultation
    }

    /// The variables of expressions. As in Kubernetes, match conditions do not see the namespace.
    func bindings(
        _ subject: AdmissionSubject, _ match: MatchedKind, params: JSON? = nil, namespace: JSON? = nil
    ) -> [String: CELBinding] {
        let authorizer = RequestAuthorizer(user: subject.user, access: access, reader: reader)
        // The check behind `authorizer.requestResource`, preset to the object of this request.
        var check = CELAccessCheck()
        check.group = subject.resource.group
        check.resource = subject.resource.resource
        check.subresource = subject.subresource
        check.namespace = subject.namespace
        check.name = subject.name
        // `.data` binds a variable to JSON with a schema, here `.dynamic` for any type; `.value` to a ready CEL value.
        func data(_ object: JSON) -> CELBinding {
            .data(KindConversion.converted(object, to: match.kind, schema), .dynamic)
        }
        return [
            "object": data(subject.object), "oldObject": data(subject.old),
            "request": .data(subject.request(match), .admissionRequest), "params": .data(params ?? .null, .dynamic),
            "namespaceObject": namespace.map { .data($0, .namespace) } ?? .value(.null),
            "authorizer": .value(.authorizer(authorizer)),
            "authorizer.requestResource": .value(.resourceCheck(authorizer, check))
        ]
    }

    /// The Namespace of an object; nil for a Namespace itself and for objects without one.
    func namespace(of subject: AdmissionSubject) throws(StatusError) -> JSON? {
        if subject.namespace.isEmpty || subject.resource == .namespaces { return nil }
        guard let namespace = reader.get(.namespaces, namespace: nil, name: subject.namespace) else {
            throw Status.notFound(.namespaces, subject.namespace)
        }
        return namespace
    }
}

/// Implements the `authorizer` variable of CEL expressions.
private struct RequestAuthorizer: CELAuthorizer {
    let user: UserInfo
    let access: AccessControl
    let reader: any ObjectReader

    func decide(_ check: CELAccessCheck) -> CELAccessDecision {
        var user = user
        if let account = check.serviceAccount {
            let groups = ["system:serviceaccounts", "system:serviceaccounts:\(account.namespace)"]
            user = UserInfo(
                name: "system:serviceaccount:\(account.namespace):\(account.name)",
                groups: groups + ["system:authenticated"])
        }
        var request = RequestAttributes(
            user: user, verb: check.verb, isResourceRequest: check.path.isEmpty, group: check.group, version: "*",
            resource: check.resource, subresource: check.subresource, namespace: check.namespace, name: check.name,
            path: check.path)
        request.fieldSelector = check.fieldSelector
        request.labelSelector = check.labelSelector
        let decision = access.authorize(request, reader: reader)
        return CELAccessDecision(isAllowed: decision.outcome == .allowed, reason: decision.reason)
    }
}
