// The CEL `authorizer` library, as in `authorizer.group('apps').resource('deployments').check('create').allowed()`.
// Expressions query the API server's authorizers through `CELAuthorizer`.
//
// An overload lists the function's name, cel-go's overload ID, the parameter types, the result type and the body.
// `.member` makes a method, whose first parameter is the receiver. A body's first parameter is the `Frame`, the state
// of the evaluation; the call's arguments follow. `StringLibrary.string` unwraps a string value.
import API

/// An access check: whether a user may carry out a request.
package struct CELAccessCheck: Sendable, Hashable {
    /// The service account to check instead of the request's user; nil if the expression names none.
    package var serviceAccount: (namespace: String, name: String)? {
        accountName.isEmpty ? nil : (accountNamespace, accountName)
    }

    fileprivate var accountNamespace = ""
    fileprivate var accountName = ""
    package var verb = ""
    /// The path of a non-resource request; empty otherwise.
    package var path = ""
    package var group = ""
    package var resource = ""
    package var subresource = ""
    package var namespace = ""
    package var name = ""
    /// The field selector as the expression gives it. An invalid selector is ignored.
    package var fieldSelector = ""
    package var labelSelector = ""

    package init() {}
}

package struct CELAccessDecision: Sendable, Hashable {
    package var isAllowed: Bool
    package var reason: String
    /// The reason why there is no decision; empty if there is one.
    package var error: String

    package init(isAllowed: Bool, reason: String = "", error: String = "") {
        self.isAllowed = isAllowed
        self.reason = reason
        self.error = error
    }
}

/// The API server's authorizers, for the user of one request.
package protocol CELAuthorizer: Sendable {
    func decide(_ check: CELAccessCheck) -> CELAccessDecision
}

enum AuthorizerType {
    static let authorizer = CELType.object("kubernetes.authorization.Authorizer")
    static let pathCheck = CELType.object("kubernetes.authorization.PathCheck")
    static let groupCheck = CELType.object("kubernetes.authorization.GroupCheck")
    static let resourceCheck = CELType.object("kubernetes.authorization.ResourceCheck")
    static let decision = CELType.object("kubernetes.authorization.Decision")
}

/// The value of a partly built access check, such as `authorizer.group('apps')`, or the decision of a finished one.
package enum AuthorizerValue: Sendable {
    case authorizer(any CELAuthorizer, CELAccessCheck)
    case path(any CELAuthorizer, CELAccessCheck)
    case group(any CELAuthorizer, CELAccessCheck)
    case resource(any CELAuthorizer, CELAccessCheck)
    case decision(CELAccessDecision)

    var type: CELType {
        switch self {
        case .authorizer: AuthorizerType.authorizer
        case .path: AuthorizerType.pathCheck
        case .group: AuthorizerType.groupCheck
        case .resource: AuthorizerType.resourceCheck
        case .decision: AuthorizerType.decision
        }
    }
}

extension CELValue {
    /// The variable `authorizer`.
    package static func authorizer(_ authorizer: any CELAuthorizer) -> CELValue {
        // The outer case is `CELValue`'s for all values of this library, and the inner one is `AuthorizerValue`'s.
        .authorizer(.authorizer(authorizer, CELAccessCheck()))
    }

    /// The variable `authorizer.requestResource`: a check of the request's own resource.
    package static func resourceCheck(_ authorizer: any CELAuthorizer, _ check: CELAccessCheck) -> CELValue {
        .authorizer(.resource(authorizer, check))
    }
}

enum AuthorizerLibrary {
    private typealias Setter = @Sendable (inout CELAccessCheck, String) -> Void

    private static func requireNotBlank(_ text: String, _ name: String) throws(CELFailure) -> String {
        if text.allSatisfy(\.isWhitespace) { throw CELFailure("\(name) must not be empty") }
        return text
    }

    /// An overload that sets one attribute of a resource check, such as `resourceCheck.namespace('a')`.
    private static func attributeSetter(
        _ function: String, _ id: String, costFormula: CostFormula = .unit, _ setter: @escaping Setter
    ) -> Overload {
        let type = AuthorizerType.resourceCheck
        return .member(
            function, id, [type, .string], type, costFormula: costFormula,
            .binary { _, value, text in
                guard case .authorizer(.resource(let authorizer, var check)) = value else {
                    throw CELFailure.noSuchOverload
                }
                setter(&check, try StringLibrary.string(text))
                return .authorizer(.resource(authorizer, check))
            })
    }

    private static func decisionAccessor(
        _ function: String, _ result: CELType, _ read: @escaping @Sendable (CELAccessDecision) -> CELValue
    ) -> Overload {
        .member(
            function, "decision_\(function)", [AuthorizerType.decision], result,
            .unary { _, value in
                guard case .authorizer(.decision(let decision)) = value else { throw CELFailure.noSuchOverload }
                return read(decision)
            })
    }

    private static let checkBody = Overload.Body.binary { _, value, verb in
        guard case .authorizer(let value) = value else { throw CELFailure.noSuchOverload }
        switch value {
        case .path(let authorizer, var check), .resource(let authorizer, var check):
            check.verb = try StringLibrary.string(verb)
            return .authorizer(.decision(authorizer.decide(check)))
        default: throw CELFailure.noSuchOverload
        }
    }

    static let overloads: [Overload] = [
        .member(
            "path", "authorizer_path", [AuthorizerType.authorizer, .string], AuthorizerType.pathCheck,
            .binary {
                _, value, path in
                guard case .authorizer(.authorizer(let authorizer, var check)) = value else {
                    throw CELFailure.noSuchOverload
                }
                check.path = try requireNotBlank(try StringLibrary.string(path), "path")
                return .authorizer(.path(authorizer, check))
            }),
        .member(
            "group", "authorizer_group", [AuthorizerType.authorizer, .string], AuthorizerType.groupCheck,
            .binary {
                _, value, group in
                guard case .authorizer(.authorizer(let authorizer, var check)) = value else {
                    throw CELFailure.noSuchOverload
                }
                check.group = try StringLibrary.string(group)
                return .authorizer(.group(authorizer, check))
            }),
        .member(
            "serviceAccount", "authorizer_serviceaccount", [AuthorizerType.authorizer, .string, .string],
            AuthorizerType.authorizer, .variadic { _, arguments in try withServiceAccount(arguments) }),
        .member(
            "resource", "groupcheck_resource", [AuthorizerType.groupCheck, .string], AuthorizerType.resourceCheck,
            .binary {
                _, value, resource in
                guard case .authorizer(.group(let authorizer, var check)) = value else {
                    throw CELFailure.noSuchOverload
                }
                check.resource = try requireNotBlank(try StringLibrary.string(resource), "resource")
                return .authorizer(.resource(authorizer, check))
            }),
        attributeSetter("subresource", "resourcecheck_subresource") { $0.subresource = $1 },
        attributeSetter("namespace", "resourcecheck_namespace") { $0.namespace = $1 },
        attributeSetter("name", "resourcecheck_name") { $0.name = $1 },
        attributeSetter("fieldSelector", "authorizer_fieldselector", costFormula: .selector) { $0.fieldSelector = $1 },
        attributeSetter("labelSelector", "authorizer_labelselector", costFormula: .selector) { $0.labelSelector = $1 },
        .member(
            "check", "pathcheck_check", [AuthorizerType.pathCheck, .string], AuthorizerType.decision,
            costFormula: .accessCheck, checkBody),
        .member(
            "check", "resourcecheck_check", [AuthorizerType.resourceCheck, .string], AuthorizerType.decision,
            costFormula: .accessCheck, checkBody),
        decisionAccessor("allowed", .bool) { .bool($0.isAllowed) },
        decisionAccessor("reason", .string) { .string($0.reason) },
        decisionAccessor("errored", .bool) { .bool(!$0.error.isEmpty) },
        decisionAccessor("error", .string) { .string($0.error) }
    ]

    /// Evaluates `authorizer.serviceAccount(namespace, name)`. The `Names` functions return validation errors.
    private static func withServiceAccount(_ arguments: [CELValue]) throws(CELFailure) -> CELValue {
        guard case .authorizer(.authorizer(let authorizer, var check)) = arguments[0] else { throw .noSuchOverload }
        let (namespace, name) = (try StringLibrary.string(arguments[1]), try StringLibrary.string(arguments[2]))
        if !Names.dnsSubdomain(name).isEmpty { throw CELFailure("Invalid service account name") }
        if !Names.dnsLabel(namespace).isEmpty { throw CELFailure("Invalid service account namespace") }
        (check.accountNamespace, check.accountName) = (namespace, name)
        return .authorizer(.authorizer(authorizer, check))
    }
}
