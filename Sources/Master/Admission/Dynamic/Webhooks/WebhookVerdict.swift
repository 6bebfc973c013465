// Validates an admission webhook's response. Any response, however malformed, becomes a verdict or a failure with
// kube-apiserver's message.
import API

/// The reason why a webhook call failed: the webhook was not reached, or its response is unusable.
package struct WebhookFailure: Error, Sendable, Hashable {
    package let message: String
    init(_ message: String) { self.message = message }
}

package struct WebhookVerdict: Sendable, Hashable {
    package var isAllowed = false
    /// The operations of a JSON Patch; nil if the webhook changes nothing.
    package var patch: JSON?
    package var warnings: [String] = []
    package var annotations: [String: String] = [:]
    /// The Status that explains a denial.
    package var status: JSON?

    /// Interprets the result of a call. `version` is the version of AdmissionReview that was sent.
    package static func read(
        _ answer: WebhookCallResult, version: String, isMutating: Bool
    ) -> Result<WebhookVerdict, WebhookFailure> {
        switch answer {
        case .failure(let explanation): return .failure(WebhookFailure("failed to call webhook: \(explanation)"))
        case .review(let review, let uid):
            do throws(WebhookFailure) {
                return .success(try verdict(review, uid, version: version, isMutating: isMutating))
            } catch {
                return .failure(error)
            }
        }
    }

    private static func invalid(_ explanation: String) -> WebhookFailure {
        WebhookFailure("received invalid webhook response: \(explanation)")
    }

    private static func verdict(
        _ review: JSON, _ uid: String, version: String, isMutating: Bool
    ) throws(WebhookFailure) -> WebhookVerdict {
        guard let response = review["response"], !response.isNull else { throw invalid("webhook response was absent") }
        guard case .object = response else { throw wrongType(response, "response", "AdmissionResponse") }
        if version == "v1" {
            let responseUID = try text(response, "uid")
            if responseUID != uid {
                throw invalid("expected response.uid=\(Go.quote(uid)), got \(Go.quote(responseUID))")
            }
            let kind = GroupVersionKind(apiVersion: review.apiVersion, kind: review.kind)
            let expected = GroupVersionKind("admission.k8s.io", "v1", "AdmissionReview")
            if kind != expected {
                throw invalid("expected webhook response of \(describe(expected)), got \(describe(kind))")
            }
        }
        var verdict = WebhookVerdict()
        if let allowed = response["allowed"], !allowed.isNull {
            guard let value = allowed.bool else { throw wrongType(allowed, "response.allowed", "bool") }
            verdict.isAllowed = value
        }
        let patch = try patch(response, version: version, isMutating: isMutating)
        if let patch, verdict.isAllowed { verdict.patch = try operations(patch) }
        // `.none` is the absent optional. A plain `nil` could also be read as JSON null.
        if version == "v1", verdict.patch != .none, let type = response["patchType"], type != "JSONPatch" {
            throw WebhookFailure("unsupported patch type \(type.messageText)")
        }
        for warning in response["warnings"]?.elements ?? [] {
            guard let text = warning.string else { throw wrongType(warning, "response.warnings", "string") }
            verdict.warnings.append(text)
        }
        verdict.annotations = response["auditAnnotations"]?.stringMap ?? [:]
        if let status = response["status"], !status.isNull {
            guard case .object = status else { throw wrongType(status, "response.status", "Status") }
            verdict.status = status
        }
        return verdict
    }

    private static func describe(_ kind: GroupVersionKind) -> String {
        "\(kind.group)/\(kind.version), Kind=\(kind.kind)"
    }

    private static func wrongType(_ value: JSON, _ field: String, _ type: String) -> WebhookFailure {
        WebhookFailure(
            "failed to call webhook: json: cannot unmarshal \(Go.jsonType(value)) into Go struct field "
                + "AdmissionReview.\(field) of type \(type)")
    }

    private static func text(_ json: JSON, _ member: String) throws(WebhookFailure) -> String {
        guard let value = json[member], !value.isNull else { return "" }
        guard let text = value.string else { throw wrongType(value, "response.\(member)", "string") }
        return text
    }

    /// The decoded bytes of the response's patch; nil if it has none or the webhook is a validating one.
    private static func patch(
        _ response: JSON, version: String, isMutating: Bool
    ) throws(WebhookFailure) -> [UInt8]? {
        let text = try text(response, "patch")
        let type = response["patchType"].flatMap { $0.isNull ? nil : $0 }
        if version == "v1" {
            if !isMutating {
                if !text.isEmpty { throw invalid("validating webhook may not return response.patch") }
                if type != nil { throw invalid("validating webhook may not return response.patchType") }
            } else if !text.isEmpty && type == nil {
                throw invalid("webhook returned response.patch but not response.patchType")
            } else if text.isEmpty && type != nil {
                throw invalid("webhook returned response.patchType but not response.patch")
            } else if type == "" {
                throw invalid("webhook returned invalid response.patchType of \"\"")
            }
        }
        if text.isEmpty || !isMutating { return nil }
        guard let bytes = Base64.bytes(text) else {
            throw WebhookFailure("failed to call webhook: illegal base64 data in response.patch")
        }
        return bytes
    }

    /// Parses the operations of a JSON Patch, and returns nil if there are none. `null` counts as none, because Go
    /// encodes a nil list that way.
    private static func operations(_ bytes: [UInt8]) throws(WebhookFailure) -> JSON? {
        let undecodable = "received undecodable patch in webhook response"
        let operations: JSON
        do throws(JSONError) { operations = try JSON.parse(bytes) } catch {
            throw WebhookFailure("\(undecodable): \(error.message)")
        }
        if operations.isNull { return .none }
        guard case .array(let list) = operations else {
            throw WebhookFailure("\(undecodable): json: cannot unmarshal \(Go.jsonType(operations)) into a patch")
        }
        return list.isEmpty ? .none : operations
    }

    /// The error for a client whose request the webhook denied.
    package func refusal(by webhook: String) -> StatusError {
        let denial = status ?? [:]
        let denied = "admission webhook \(Go.quote(webhook)) denied the request"
        let (message, reason) = (denial["message"]?.string ?? "", denial["reason"]?.string ?? "")
        let explanation = message.isEmpty ? reason : message
        let code = denial["code"]?.int ?? 0
        // A denial must carry an HTTP error code, whatever the webhook sent.
        let errorCode = code < 400 ? 400 : (code > 599 ? 500 : Int(code))
        return Status.failure(
            reason, explanation.isEmpty ? "\(denied) without explanation" : "\(denied): \(explanation)",
            details: denial["details"].flatMap { $0.object == nil ? nil : $0 },
            code: errorCode)
    }
}
