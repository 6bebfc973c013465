// Handles stored objects that no configured key can decrypt. Reading one, or a list that contains one, fails with
// kube-apiserver's message; omitting it from the list would make it look deleted. Only Kubernetes' unsafe delete option
// can remove it.
import API
import Access
import KVCore
import Objects

extension Refusals {
    /// The error for a value that is still encrypted.
    /// `opener` holds the decryption keys; nil if encryption is not configured.
    static func unreadable(_ record: KeyValue, _ opener: (any ValueOpener)?) -> StatusError {
        Status.internalError("unable to transform key \(Go.quote(record.key.text)): \(reason(record, opener))")
    }

    private static func reason(_ record: KeyValue, _ opener: (any ValueOpener)?) -> String {
        guard let keys = opener as? KeyRing else { return "identity transformer tried to read encrypted data" }
        do throws(EncryptionError) { _ = try keys.open(record.value, at: record.key) } catch { return "\(error)" }
        // The current keys can decrypt the value.
        return "it could not be read before; please try again"
    }
}

extension ResourceStore {
    private static let unsafeVerb = "unsafe-delete-ignore-read-errors"

    /// Plans the deletion of an undecryptable object, skipping finalizers, preconditions and admission. The user needs
    /// a separate permission for this. Returns nil if the object is readable; it is then deleted normally.
    func planUnsafeDelete(_ call: WriteCall, _ removal: Removal, _ view: KVView) throws(StatusError) -> WritePlan? {
        guard let kv = view.get(call.key), kv.isEncrypted else { return nil }
        guard removal.ignoresReadError else { throw Refusals.unreadable(kv, view.opener) }
        var attributes = call.attributes
        attributes.verb = Self.unsafeVerb
        let decision = policy.access.authorize(attributes, reader: reader(view))
        if decision.outcome != .allowed { throw Refusals.refused(attributes, decision) }
        var outcome = WriteOutcome(object: ["metadata": ["name": .string(call.name)]])
        outcome.isRemoved = true
        if removal.isDryRun || call.isDryRun { return .answer(outcome) }
        let guards: [Compare] = [.modRevision(of: call.key, is: kv.modRevision)]
        return WritePlan(txn: Txn(compares: guards, success: [.delete(call.key)]), outcome: outcome)
    }
}
