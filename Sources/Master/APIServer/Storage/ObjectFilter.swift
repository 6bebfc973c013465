// Selects the objects of a list or watch by label, by field and by name. Parses only the parts of an object that the
// selectors need.
import API
import KVCore

struct ObjectFilter: Sendable {
    var labels: LabelSelector
    var fields: FieldSelector
    /// The only name and the only namespace that can match; nil for any.
    private var name: String?
    private var namespace: String?
    /// The only node whose pods can match.
    private(set) var onlyNode: String?
    /// Whether the filter needs the parsed object, because it has field requirements other than name, namespace and
    /// node.
    private var needsTree: Bool
    private let resource: ResourceSchema
    /// The maximum number of prefilters. It is small, because each costs a search through the whole object.
    private static let prefiltersMax = 4
    /// Substrings that occur in the stored bytes of every matching object: a cheap prefilter.
    private var prefilters: [SubstringPrefilter]
    /// The Bloom filter of the terms that every matching object has.
    private(set) var signature = Signature.empty

    /// `name` is set for a watch on the path of one object.
    init(labels: String, fields: String, name: String?, _ schema: ResourceSchema) throws(StatusError) {
        self.labels = labels.isEmpty ? .everything : try LabelSelector(labels)
        self.fields = fields.isEmpty ? .everything : try FieldSelector(fields, for: schema)
        resource = schema
        // `required` returns the value that the selector demands with `=`, if any.
        self.name = name ?? self.fields.required("metadata.name")
        namespace = self.fields.required("metadata.namespace")
        let isPod = schema.resource == .pods
        onlyNode = isPod ? self.fields.required("spec.nodeName").flatMap { $0.isEmpty ? nil : $0 } : nil
        let directlyCheckedFields = [
            "metadata.name": self.name, "metadata.namespace": namespace, "spec.nodeName": onlyNode
        ]
        needsTree = self.fields.requirements.contains { !$0.isEqual || directlyCheckedFields[$0.field] != $0.value }
        let builtInRequirements = schema.custom == nil ? self.fields.requirements : []
        let fieldPrefilters = builtInRequirements.compactMap { SubstringPrefilter($0, of: schema.resource) }
        prefilters = Array(
            (fieldPrefilters + self.labels.requirements.compactMap { SubstringPrefilter($0) }).prefix(
                Self.prefiltersMax))
        for prefilter in prefilters { prefilter.add(to: &signature) }
    }

    /// False only when the object with these stored bytes cannot match.
    func mayMatch(_ value: [UInt8]) -> Bool { prefilters.allSatisfy { $0.mayOccur(in: value) } }

    /// A copy of the filter with only names and namespaces, which no conversion changes.
    var nameAndNamespaceOnly: ObjectFilter {
        var filter = self
        filter.labels = .everything
        filter.needsTree = false
        filter.onlyNode = nil
        filter.prefilters = []
        filter.signature = .empty
        return filter
    }

    /// Whether the filter depends on labels or other content of the object.
    var dependsOnContent: Bool { !labels.isEverything || needsTree || onlyNode != nil }

    var isEverything: Bool { labels.isEverything && fields.isEverything && name == nil }
    /// The only name that can match.
    var onlyName: String? { name }

    func matches(_ object: FeedObject) -> Bool {
        if let name, name != object.name { return false }
        if let namespace, namespace != object.namespace { return false }
        if let onlyNode, onlyNode != object.nodeName { return false }
        if !labels.isEverything && !labels.matches(object.labels) { return false }
        return !needsTree || fields.matches(object.tree(resource))
    }
}
