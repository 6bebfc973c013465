// Extracts the search terms of a stored object for its Bloom filter (`Signature`), which lets lists skip objects that
// cannot match. The terms are each label, a pod's node, and the name and uid of an Event's subject. A term is the
// field's stored text, such as `"app":"web"`. No I/O.
import API
import KVCore

package enum StoredTerms {
    private static let podPrefix = Array(StoreKey.prefix(.pods).utf8)
    private static let eventPrefix = Array(StoreKey.prefix(.events).utf8)

    /// Returns the JSON member name under which a field selector's field is indexed, or nil if the field is not
    /// indexed.
    package static func member(of field: String, in resource: GroupVersionResource) -> String? {
        // `stored` maps Events of `events.k8s.io` to the core group, under which they are stored.
        switch (resource.stored.group, resource.resource, field) {
        case ("", "pods", "spec.nodeName"): "nodeName"
        case ("", "events", "involvedObject.name"), ("", "events", "regarding.name"): "name"
        case ("", "events", "involvedObject.uid"), ("", "events", "regarding.uid"): "uid"
        default: nil
        }
    }

    /// Builds the Bloom filter of a record. An encrypted or compressed value gets a filter that matches everything.
    package static func signature(_ record: KeyValue) -> Signature {
        guard StoredObject.isPlainText(record.value), let object = StoredObject(record.value, revision: .zero) else {
            return .everything
        }
        var signature = Signature.empty
        object.addLabels(to: &signature)
        if record.key.bytes.starts(with: podPrefix) { object.add("nodeName", of: "spec", to: &signature) }
        if record.key.bytes.starts(with: eventPrefix) {
            object.add("name", of: "involvedObject", to: &signature)
            object.add("uid", of: "involvedObject", to: &signature)
        }
        return signature
    }
}

/// Search terms of uncompressed values.
extension StoredObject {
    /// Adds each label as a term. `at` is the offset of the brace or comma before a label, `value` that of its value.
    fileprivate func addLabels(to signature: inout Signature) {
        guard var at = Self.value(of: "labels", after: start + Self.metadataStart, in: bytes) else { return }
        while let value = Self.nextValue(after: at, in: bytes) {
            let end = Self.end(ofValueAt: value, in: bytes)
            signature.insert(bytes[(at + 1)..<end])
            at = end
        }
    }

    /// Adds the member `name` of the top-level member `parent` as a term, if it exists.
    fileprivate func add(_ name: StaticString, of parent: StaticString, to signature: inout Signature) {
        guard let object = Self.value(of: parent, after: start + metadataEnd, in: bytes),
            let value = Self.value(of: name, after: object, in: bytes)
        else { return }
        // The term starts at the member's name, which is followed by a colon and enclosed in two quotes.
        signature.insert(bytes[(value - name.utf8CodeUnitCount - 3)..<Self.end(ofValueAt: value, in: bytes)])
    }
}
