// The answers that webhooks may give, and their effects.
import API
import Admission
import Testing

@Suite struct WebhookVerdictTests {
    private func read(
        _ response: JSON, version: String = "v1", isMutating: Bool = true, uid: String = "u"
    ) -> Result<WebhookVerdict, WebhookFailure> {
        let review: JSON = ["apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response]
        return WebhookVerdict.read(.review(review, uid: uid), version: version, isMutating: isMutating)
    }

    private func failure(_ result: Result<WebhookVerdict, WebhookFailure>) -> String {
        if case .failure(let failure) = result { return failure.message }
        return "none"
    }

    private let patch = JSON.string(Base64.encode(#"[{"op":"remove","path":"/a"}]"#.utf8))

    @Test func `an allowed change has its operations, warnings and annotations`() throws {
        let response: JSON = [
            "uid": "u", "allowed": true, "patch": patch, "patchType": "JSONPatch", "warnings": ["careful"],
            "auditAnnotations": ["a": "b"]
        ]
        let verdict = try read(response).get()
        #expect(verdict.isAllowed && verdict.warnings == ["careful"] && verdict.annotations == ["a": "b"])
        #expect(verdict.patch == [["op": "remove", "path": "/a"]])
    }

    @Test func `an answer that cannot be used says why`() {
        let invalid = "received invalid webhook response: "
        #expect(failure(read(nil)) == invalid + "webhook response was absent")
        #expect(failure(read(["uid": "x"])) == invalid + #"expected response.uid="u", got "x""#)
        #expect(
            failure(read(["uid": "u", "patch": patch]))
                == invalid + "webhook returned response.patch but not response.patchType")
        #expect(
            failure(read(["uid": "u", "patch": patch, "patchType": "JSONPatch"], isMutating: false))
                == invalid + "validating webhook may not return response.patch")
        #expect(failure(read(["uid": "u", "patch": "%", "patchType": "JSONPatch"])).contains("base64"))
        #expect(failure(read(["uid": "u", "allowed": "yes"])).contains("cannot unmarshal string"))
        #expect(failure(read([1, 2])).contains("cannot unmarshal array"))
        let wrong = WebhookVerdict.read(.review(["response": ["uid": "u"]], uid: "u"), version: "v1", isMutating: false)
        #expect(
            failure(wrong) == invalid
                + "expected webhook response of admission.k8s.io/v1, Kind=AdmissionReview, got /, Kind=")
    }

    /// Go writes a list without elements as `null`; the webhooks of Knative and Tekton answer so.
    @Test(arguments: ["null", "[]"], ["v1", "v1beta1"])
    func `a patch without operations changes nothing`(operations: String, version: String) throws {
        let response: JSON = [
            "uid": "u", "allowed": true, "patch": .string(Base64.encode(operations.utf8)), "patchType": "JSONPatch",
            "warnings": .null, "auditAnnotations": .null, "status": .null
        ]
        let verdict = try read(response, version: version).get()
        #expect(verdict.isAllowed && verdict.patch == .none)
    }

    /// As a failed call, the refusal would be ignored under `failurePolicy: Ignore`.
    @Test(arguments: ["{}", "no JSON"])
    func `a refusal counts although its patch cannot be decoded`(operations: String) throws {
        var response: JSON = [
            "uid": "u", "allowed": false, "patch": .string(Base64.encode(operations.utf8)), "patchType": "JSONPatch"
        ]
        #expect(try !read(response).get().isAllowed)
        response["allowed"] = true
        #expect(failure(read(response)).hasPrefix("received undecodable patch"))
    }

    @Test func `the older version needs neither uid nor patch type`() throws {
        #expect(try read(["allowed": true, "patch": patch], version: "v1beta1").get().patch != nil)
    }

    @Test func `a refusal has the webhook's code, reason and message`() throws {
        let given: JSON = ["uid": "u", "allowed": false, "status": ["code": 402, "reason": "Odd", "message": "no"]]
        let refusal = try read(given).get().refusal(by: "a.b.c")
        #expect(refusal.code == 402 && refusal.reason == "Odd")
        #expect(refusal.message == #"admission webhook "a.b.c" denied the request: no"#)
        let silent = try read(["uid": "u", "allowed": false, "status": ["code": 200]]).get().refusal(by: "a.b.c")
        #expect(silent.code == 400)
        #expect(silent.message == #"admission webhook "a.b.c" denied the request without explanation"#)
    }

    @Test func `a plan that lacks an answer notes its question once`() {
        let consultation = Consultation()
        let target = WebhookTarget(["name": "a.b.c", "clientConfig": ["url": "https://127.0.0.1/"]], identity: "1")
        let question = WebhookCall(target, ["name": "x"])
        #expect(consultation.answer(to: question) == nil)
        #expect(consultation.answer(to: question) == nil)
        #expect(consultation.takePendingCalls() == [question])
        consultation.note([(question, .failure("down"))])
        #expect(consultation.answer(to: question) == .failure("down"))
        #expect(consultation.answer(to: WebhookCall(target, ["name": "y"])) == nil)
    }
}
