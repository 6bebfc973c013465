// The settings of one authorization webhook: which requests it is asked about, how long its answers are kept, and what
// a failure means. No I/O.
import System
import API
import CEL
import Objects

package struct WebhookAuthorizerRules: Sendable {
    package var name: String
    /// The timeout of one query, including retries.
    package var timeout = Duration.seconds(30)
    /// How long the webhook's approvals are cached; nil disables the cache.
    package var authorizedTTL: Duration? = .seconds(300)
    /// The same for all other answers.
    package var unauthorizedTTL: Duration? = .seconds(30)
    /// `failurePolicy`: whether a request is refused when the webhook gives no answer. Otherwise the next authorizer
    /// decides.
    package var deniesOnFailure = false
    /// `v1` or `v1beta1` of authorization.k8s.io.
    package var version = "v1"
    /// The path of the webhook's kubeconfig.
    package var kubeconfig: String
    private var conditions: [CELProgram] = []

    private static let conditionsMax = 64
    private static let timeoutMax = Duration.seconds(30)

    /// The rules for a webhook that is configured with the older flags instead of a file.
    package init(kubeconfig: String) {
        name = "default"
        self.kubeconfig = kubeconfig
    }

    /// A duration in Go's notation, `1m30s`; nil for anything else.
    package static func time(_ text: String) -> Duration? {
        GoDuration.nanoseconds(text).map { .nanoseconds($0) }
    }
}

/// Reading the configuration file.
extension WebhookAuthorizerRules {
    init(_ json: JSON, name: String, at path: FieldPath, _ issues: inout Issues) {
        self.name = name
        kubeconfig = json["connectionInfo", "kubeConfigFile"]?.string ?? ""
        version = json[text: "subjectAccessReviewVersion"]
        if version.isEmpty {
            issues.required(path["subjectAccessReviewVersion"])
        } else if !["v1", "v1beta1"].contains(version) {
            issues.unsupported(path["subjectAccessReviewVersion"], .string(version), ["v1", "v1beta1"])
        }
        readDurations(json, path, &issues)
        switch json[text: "failurePolicy"] {
        case "Deny": deniesOnFailure = true
        case "NoOpinion": deniesOnFailure = false
        case "": issues.required(path["failurePolicy"])
        case let other: issues.unsupported(path["failurePolicy"], .string(other), ["NoOpinion", "Deny"])
        }
        validateConnection(json["connectionInfo"] ?? .null, path["connectionInfo"], &issues)
        readConditions(json, path, &issues)
    }

    private mutating func readDurations(_ json: JSON, _ path: FieldPath, _ issues: inout Issues) {
        // An absent or zero duration gives `defaultValue`. Without a default, the field is required.
        func duration(_ member: String, _ defaultValue: Duration?) -> Duration? {
            let text = json[text: member]
            guard let parsed = text.isEmpty ? .zero : Self.time(text) else {
                issues.invalid(path[member], .string(text), "must be a duration such as 3s")
                return defaultValue
            }
            if parsed == .zero && defaultValue == nil { issues.required(path[member]) }
            if parsed < .zero { issues.invalid(path[member], .string(text), "must be > 0s") }
            return parsed == .zero ? defaultValue : parsed
        }
        let requestedTimeout = duration("timeout", nil) ?? Self.timeoutMax
        if requestedTimeout > Self.timeoutMax {
            issues.invalid(path["timeout"], json["timeout"], "must be > 0s and <= 30s")
        }
        timeout = min(requestedTimeout, Self.timeoutMax)
        let authorized = duration("authorizedTTL", authorizedTTL)
        let unauthorized = duration("unauthorizedTTL", unauthorizedTTL)
        authorizedTTL = json["cacheAuthorizedRequests"] == false ? nil : authorized
        unauthorizedTTL = json["cacheUnauthorizedRequests"] == false ? nil : unauthorized
    }

    private func validateConnection(_ connection: JSON, _ path: FieldPath, _ issues: inout Issues) {
        switch connection[text: "type"] {
        case "": issues.required(path["type"])
        case "KubeConfigFile":
            if kubeconfig.isEmpty {
                issues.required(path["kubeConfigFile"])
            } else if !kubeconfig.hasPrefix("/") {
                issues.invalid(path["kubeConfigFile"], .string(kubeconfig), "must be an absolute path")
            }
        case "InClusterConfig":
            issues.invalid(path["type"], "InClusterConfig", "cannot be used by the API server itself")
        case let other: issues.unsupported(path["type"], .string(other), ["InClusterConfig", "KubeConfigFile"])
        }
    }
}

/// Match conditions.
extension WebhookAuthorizerRules {
    private static let environment = CELEnvironment.kubernetes.declaring("request", .accessReview)

    private mutating func readConditions(_ json: JSON, _ path: FieldPath, _ issues: inout Issues) {
        let entries = json[list: "matchConditions"]
        let version = json[text: "matchConditionSubjectAccessReviewVersion"]
        let fieldPath = path["matchConditionSubjectAccessReviewVersion"]
        if version.isEmpty {
            if !entries.isEmpty { issues.required(fieldPath, "required if match conditions are specified") }
        } else if version != "v1" {
            issues.unsupported(fieldPath, .string(version), ["v1"])
        }
        if entries.count > Self.conditionsMax {
            return issues.tooMany(path["matchConditions"], count: entries.count, max: Self.conditionsMax)
        }
        var seen: Set<String> = []
        for (index, condition) in entries.enumerated() {
            let (text, fieldPath) = (condition[text: "expression"], path["matchConditions"][index]["expression"])
            if text.allSatisfy(\.isWhitespace) {
                issues.required(fieldPath)
            } else if !seen.insert(text).inserted {
                issues.duplicate(fieldPath, .string(text))
            } else {
                do { conditions.append(try Self.environment.compile(text, returning: [.bool])) } catch {
                    issues.invalid(fieldPath, .string(text), error.detail)
                }
            }
        }
    }

    enum Match: Equatable {
        case yes, no
        /// No condition is false, but at least one failed to evaluate.
        case failed(String)
    }

    /// Whether the match conditions select a request. `review` is the review's `spec`, including empty strings.
    func match(_ review: JSON) -> Match {
        var failures: [String] = []
        for condition in conditions {
            // `.data` binds a CEL variable to JSON with the given schema.
            switch condition.evaluate(["request": .data(review, .accessReview)]).result {
            case .success(.bool(true)): continue
            case .success: return .no
            case .failure(let failure): failures.append(failure.message)
            }
        }
        return failures.isEmpty ? .yes : .failed(failures.joined(separator: ", "))
    }
}

extension CELSchema {
    /// The schema of `request` in match conditions of authorizers: the `spec` of a SubjectAccessReview.
    fileprivate static let accessReview: CELSchema = {
        func stringProperties(_ names: [String]) -> [Property] { names.map { Property(name: $0, schema: .string) } }
        let requirement = object(
            "kubernetes.SelectorRequirement",
            stringProperties(["key", "operator"]) + [Property(name: "values", schema: .list(.string))])
        func selector(_ name: String) -> CELSchema {
            object(
                name, stringProperties(["rawSelector"]) + [Property(name: "requirements", schema: .list(requirement))])
        }
        let resource = object(
            "kubernetes.ResourceAttributes",
            stringProperties(["namespace", "verb", "group", "version", "resource", "subresource", "name"]) + [
                Property(name: "fieldSelector", schema: selector("kubernetes.FieldSelectorAttributes")),
                Property(name: "labelSelector", schema: selector("kubernetes.LabelSelectorAttributes"))
            ])
        return object(
            "kubernetes.SubjectAccessReviewSpec",
            stringProperties(["user", "uid"]) + [
                Property(name: "resourceAttributes", schema: resource),
                Property(
                    name: "nonResourceAttributes",
                    schema: object("kubernetes.NonResourceAttributes", stringProperties(["path", "verb"]))),
                Property(name: "groups", schema: .list(.string)),
                Property(name: "extra", schema: .map(.list(.string)))
            ])
    }()
}
