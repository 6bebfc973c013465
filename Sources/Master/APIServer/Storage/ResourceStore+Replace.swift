// PUT and PATCH of an object or subresource, on parsed JSON trees. The HTTP handlers and the in-process client share
// this code.
import API
import Access
import KVCore
import Objects

extension ResourceStore {
    /// Replaces an object, its status, its scale, or another subresource that holds the whole object.
    /// `raw` is the parsed body, not yet checked against the schema.
    func replace(
        _ call: WriteCall, _ raw: BodyDecoder.Raw, _ decoder: BodyDecoder
    ) async throws(StatusError) -> WriteOutcome {
        if call.subresource == "scale" {
            let scale = try decoder.check(raw.tree, as: Scale.kind, duplicateKeys: raw.duplicateKeys)
            try Self.requireMatchingName(scale.object, call)
            return try await updateScale(call) { (_) throws(StatusError) in scale.object }
        }
        let decoded = try decoder.check(raw.tree, as: call.resource.kind, duplicateKeys: raw.duplicateKeys)
        try Self.requireMatchingName(decoded.object, call)
        do { return try await update(call) { (_) throws(StatusError) in decoded } } catch {
            var refusal: StatusError = error
            if refusal.warnings.isEmpty { refusal.warnings = decoded.warnings }
            throw refusal
        }
    }

    /// Applies a patch to the stored object, again for each attempt.
    func patch(
        _ call: WriteCall, _ type: PatchType, _ patch: JSON, _ decoder: BodyDecoder
    ) async throws(StatusError)
        -> WriteOutcome
    {
        if type == .apply { throw Status.unsupportedPatchType() }
        if type == .strategic && call.resource.custom != nil { throw Refusals.noStrategicPatch }
        if call.subresource == "scale" {
            return try await updateScale(call) { (currentScale) throws(StatusError) in
                try Self.patched(currentScale, type, patch, Scale.kind, decoder).object
            }
        }
        return try await update(call) { (stored) throws(StatusError) in
            guard let stored else { throw Status.notFound(call.gvr, call.name) }
            let patched = try Self.patched(stored, type, patch, call.resource.kind, decoder)
            try Self.requireMatchingName(patched.object, call)
            return patched
        }
    }

    private static func patched(
        _ stored: JSON, _ type: PatchType, _ patch: JSON, _ kind: GroupVersionKind, _ decoder: BodyDecoder
    ) throws(StatusError) -> BodyDecoder.Decoded {
        var patchProblems: [String] = []
        let result = try apply(type, patch, to: stored, kind, decoder, &patchProblems)
        var decoder = decoder
        decoder.problems = patchProblems + decoder.problems
        // As upstream does, sorts the keys of free-form fields (a ControllerRevision's `data`) that the patch changed.
        let sorted: JSON = decoder.sortingFreeForm(result, kind, unlessSameAs: stored)
        return try decodePatched(sorted, kind, decoder, showing: type == .strategic ? .some(patch) : .none)
    }

    private static func apply(
        _ type: PatchType, _ patch: JSON, to stored: JSON, _ kind: GroupVersionKind, _ decoder: BodyDecoder,
        _ warnings: inout [String]
    ) throws(StatusError) -> JSON {
        switch type {
        case .json: try Patch.json(patch, on: stored, warnings: &warnings)
        case .merge: try Patch.merge(patch, into: stored)
        case .strategic: try decoder.schema.strategicMerge(patch, into: stored, as: kind)
        case .apply: throw Status.unsupportedPatchType()
        }
    }

    /// Decodes a patched object. A failure is reported as 422 instead of 400, because the request's own body was
    /// well-formed. The error shows the `patch`, or without one the whole object.
    static func decodePatched(
        _ patched: JSON, _ kind: GroupVersionKind, _ decoder: BodyDecoder, showing patch: JSON? = nil
    )
        throws(StatusError) -> BodyDecoder.Decoded
    {
        do { return try decoder.check(patched, as: kind) } catch {
            guard error.code == 400 else { throw error }
            // Keeps only the cause from the decoder's message.
            let marker = "cannot be handled as a \(kind.kind): "
            let message = error.message.suffix(after: marker) ?? error.message
            throw Status.patchInvalid(patch.map(Go.value) ?? sortedMembers(patched).text, message)
        }
    }

    /// The tree with its members sorted by name, except inside the metadata, as upstream's patch library writes it.
    private static func sortedMembers(_ json: JSON) -> JSON {
        guard let metadata = json["metadata"] else { return json.sorted }
        var sorted = json.sorted
        sorted["metadata"] = metadata
        return sorted
    }

    /// Throws unless the object has the name and namespace of the request's URL.
    private static func requireMatchingName(_ object: JSON, _ call: WriteCall) throws(StatusError) {
        try checkName(object, call)
        if object.name.isEmpty {
            throw Status.badRequest(
                "the name of the object (\(call.name) based on URL) was undeterminable: name must be provided")
        }
    }

    /// Throws if the object has a name or a namespace that differs from the URL's. Unlike `requireMatchingName`, it
    /// accepts an object without a name.
    package static func checkName(_ object: JSON, _ call: WriteCall) throws(StatusError) {
        try checkNamespace(object, call.namespace)
        if !object.name.isEmpty && object.name != call.name {
            throw Status.badRequest(
                "the name of the object (\(object.name)) does not match the name on the URL (\(call.name))")
        }
    }

    /// The object's namespace must be that of the request; for cluster-scoped kinds it is ignored.
    static func checkNamespace(_ object: JSON, _ namespace: String?) throws(StatusError) {
        guard let namespace, !object.namespace.isEmpty, object.namespace != namespace else { return }
        throw Status.badRequest(
            "the namespace of the provided object does not match the namespace sent on the request")
    }
}

extension String {
    /// The text after the first occurrence of `marker`.
    fileprivate func suffix(after marker: String) -> String? {
        let text = Array(utf8)
        let needle = Array(marker.utf8)
        guard text.count >= needle.count else { return nil }
        for start in 0...(text.count - needle.count)
        where text[start] == needle[0] && text[start..<(start + needle.count)].elementsEqual(needle) {
            return String(decoding: text[(start + needle.count)...], as: UTF8.self)
        }
        return nil
    }
}
