// A list of custom resources that a webhook converts. Selectors are applied to the converted objects, since a webhook
// may change labels. The objects are converted in batches until the list is full.
import API
import KVCore
import Objects

struct ConvertedList: Sendable {
    /// The number of objects in one batch.
    static let batchMax = 5000

    struct Entry: Sendable {
        var namespace: String
        var name: String
        var stored: StoredObject
    }

    private(set) var entries: [Entry] = []
    /// The position at which the list continues; nil if it is complete.
    private(set) var next: [UInt8]?
    /// The number of objects after this page; nil with selectors, or if the list is complete.
    private(set) var remaining: Int?

    /// `initialScan` has the filter, the limit and the start of the list.
    init(
        _ initialScan: ListScan, _ converter: ObjectConverter, _ schema: SchemaTable
    ) async throws(StatusError) {
        var scan = initialScan
        let (limit, filter, resource) = (scan.limit, scan.filter, scan.resource)
        scan.filter = filter.nameAndNamespaceOnly
        while true {
            // A limit of 0 means none. With selectors, it is unknown how many objects are needed to fill the page.
            scan.limit = limit > 0 && filter.isEverything ? min(Self.batchMax, limit - entries.count) : Self.batchMax
            let page = try scan.run()
            let unconverted = page.objects.map { Entry(namespace: $0.namespace, name: $0.name, stored: $0.stored) }
            let batch = try await Self.converted(unconverted, resource, converter, schema, scan.view)
            for entry in batch {
                if limit > 0 && entries.count == limit {
                    next = scan.position(of: entries[limit - 1])
                    return
                }
                if filter.isEverything || filter.matches(entry.object) { entries.append(entry) }
            }
            guard let nextPosition = page.next else { return }
            if limit > 0 && entries.count == limit {
                next = filter.isEverything ? nextPosition : scan.position(of: entries[limit - 1])
                remaining = filter.isEverything ? page.remaining : nil
                return
            }
            scan.after = nextPosition
        }
    }

    /// Converts exactly these objects.
    init(
        _ entries: [Entry], _ resource: ResourceSchema, _ converter: ObjectConverter, _ schema: SchemaTable,
        _ view: KVView
    ) async throws(StatusError) {
        self.entries = try await Self.converted(entries, resource, converter, schema, view)
    }

    private static func converted(
        _ entries: [Entry], _ resource: ResourceSchema, _ converter: ObjectConverter, _ schema: SchemaTable,
        _ view: KVView
    ) async throws(StatusError) -> [Entry] {
        let items = entries.map { entry in
            let namespace = resource.isNamespaced ? entry.namespace : nil
            return StoredItem(
                key: StoreKey.object(resource.resource, namespace: namespace, name: entry.name), stored: entry.stored)
        }
        let converted = try await converter.convert(items, to: resource, schema, view)
        return zip(entries, converted).map { Entry(namespace: $0.namespace, name: $0.name, stored: $1) }
    }

    var result: ListScan.Result {
        var result = ListScan.Result()
        result.objects = entries.map(\.object)
        result.storedBytes = entries.reduce(0) { $0 + $1.stored.bytes.count }
        result.next = next
        result.remaining = remaining
        return result
    }
}

extension ConvertedList.Entry {
    var object: FeedObject { FeedObject(stored: stored, namespace: namespace, name: name) }
}

extension ListScan {
    /// The position of an object, for a token with which a client continues.
    fileprivate func position(of entry: ConvertedList.Entry) -> [UInt8] {
        let key = StoreKey.object(
            resource.resource, namespace: resource.isNamespaced ? entry.namespace : nil, name: entry.name)
        return Array(key.bytes.dropFirst(prefix.utf8.count))
    }
}
