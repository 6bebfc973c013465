// Executes a list: walks the objects in key order, applies the selectors, stops at the limit and reports the position
// for the `continue` token.
import API
import Access
import KVCore
import Objects

/// One list over one view.
package struct ListScan {
    private static let shortObjectsMax = 100
    private static let shortBytesMax: Int = 1 << 20

    let view: KVView
    let resource: ResourceSchema
    /// The common beginning of the store keys in the list: the resource, and the namespace if there is one.
    let prefix: String
    /// Whether a name identifies at most one key: true within one namespace, and for cluster-scoped kinds.
    private let isNameUnique: Bool
    var filter: ObjectFilter
    /// The last key of the previous page, without `prefix`; empty for the first page.
    var after: [UInt8] = []
    /// The maximum number of objects; 0 for no limit.
    var limit = 0
    /// A page ends once its objects have this many bytes of JSON; 0 for no limit.
    var bytesMax = 0

    init(_ view: KVView, _ resource: ResourceSchema, _ namespace: String?, _ filter: ObjectFilter) {
        self.view = view
        self.resource = resource
        self.filter = filter
        isNameUnique = namespace != nil || !resource.isNamespaced
        prefix = StoreKey.prefix(resource.resource, namespace: namespace)
    }

    private var resourcePrefixLength: Int { StoreKey.prefix(resource.resource).utf8.count }

    private var range: KeyRange {
        // Reads only the named object's key, so that other objects need not be decrypted.
        if isNameUnique, after.isEmpty, let name = filter.onlyName { return .only(Key(prefix + name)) }
        var range = KeyRange.prefix(Key(prefix))
        // Appending a zero byte gives the smallest key after `after`.
        if !after.isEmpty { range.lower = Key(Array(prefix.utf8) + after + [0]) }
        return range
    }

    /// Whether the scan may have to read many objects or bytes. A signature finds the pods of one node quickly.
    var mayBeLong: Bool {
        if filter.onlyNode != nil { return false }
        let isSmallPage: Bool = filter.isEverything && (1...Self.shortObjectsMax).contains(limit)
        return Self.isLong(range, of: view, page: isSmallPage ? limit : nil)
    }

    /// Whether the range, or its first `page` objects, are too much for an event loop. A few large objects, such as
    /// CustomResourceDefinitions, take as long as thousands of small ones.
    package static func isLong(_ range: KeyRange, of view: KVView, page: Int?) -> Bool {
        if page == nil, view.count(range) > shortObjectsMax { return true }
        var (left, bytes): (Int, Int) = (page ?? shortObjectsMax, 0)
        view.forEachStored(range) { record in
            left -= 1
            // Only a compressed value is much smaller than its JSON.
            let isCompressed: Bool = !record.isEncrypted && !StoredObject.isPlainText(record.value)
            let object: StoredObject? = isCompressed ? StoredObject(record.value, revision: .zero) : nil
            bytes += object?.textBytes ?? record.value.count
            return left > 0 && bytes <= shortBytesMax
        }
        return bytes > shortBytesMax
    }

    /// The result of a scan.
    struct Result {
        var objects: [FeedObject] = []
        /// The size of the objects' JSON.
        var storedBytes = 0
        /// The position at which the list continues; nil if it is complete.
        var next: [UInt8]?
        /// The number of objects after this page; nil with selectors.
        var remaining: Int?
    }

    /// The signature of a record. The view caches it, so that later lists need not decrypt a record to skip it. A tree
    /// leaf may also hold records of another resource, which are not worth decrypting.
    private func sign(_ record: KeyValue) -> Signature {
        let isWorthOpening =
            record.isEncrypted && record.key.bytes.starts(with: StoreKey.prefix(resource.resource).utf8)
        return StoredTerms.signature(isWorthOpening ? view.opened(record) : record)
    }

    /// Throws when a value cannot be decrypted.
    func run() throws(StatusError) -> Result {
        var result = Result()
        let prefixLength = resourcePrefixLength
        var pageEndKey: Key?
        var lastKey: Key?
        var unreadable: KeyValue?
        // The view may skip objects whose Bloom filter, computed by `sign`, lacks the terms that the selectors require.
        // The closure returns false to stop.
        view.forEach(range, containing: filter.signature, sign: sign) { kv in
            if (limit > 0 && result.objects.count == limit) || (bytesMax > 0 && result.storedBytes >= bytesMax) {
                pageEndKey = lastKey
                return false
            }
            if kv.isEncrypted {
                unreadable = kv
                return false
            }
            guard filter.mayMatch(kv.value),
                let (namespace, name) = ObjectKey.split(kv.key, prefixLength, resource.isNamespaced),
                let stored = StoredObject(kv.value, revision: kv.modRevision)
            else { return true }
            let object = FeedObject(stored: stored, namespace: namespace, name: name)
            guard filter.matches(object) else { return true }
            result.objects.append(object)
            result.storedBytes += stored.textBytes
            lastKey = kv.key
            return true
        }
        if let unreadable { throw Refusals.unreadable(unreadable, view.opener) }
        if let pageEndKey {
            result.next = Array(pageEndKey.bytes.dropFirst(prefix.utf8.count))
            if filter.isEverything {
                result.remaining = view.count(
                    KeyRange(lower: Key(pageEndKey.bytes + [0]), upper: Key(prefix).prefixEnd))
            }
        }
        return result
    }
}
