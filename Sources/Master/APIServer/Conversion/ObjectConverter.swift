// Converts custom resources from their stored version to another one, by the webhook of their definition. Requests
// convert objects here before they render or plan anything. Results are cached, and simultaneous requests for the same
// objects share one call. It must never hold a lock while a webhook works.
import API
import Admission
import KVCore
import Kinds
import NIOCore
import Objects
import Synchronization

/// A stored custom resource with its key.
struct StoredItem: Sendable {
    var key: Key
    var stored: StoredObject
}

final class ObjectConverter: Sendable {
    /// The maximum number of objects in one call.
    static let callObjectsMax = 500
    /// The limit on the stored bytes in one call; a single larger object is converted alone.
    static let callBytesMax = 4 << 20
    static let answerBytesMax = 64 << 20
    static let timeout: TimeAmount = .seconds(30)

    private typealias CacheKey = ConversionCache.CacheKey
    private typealias Outcome = Result<[ConversionKey: StoredObject], StatusError>

    /// An object at one revision in one version. A watch event contains two revisions of an object.
    private struct ConversionKey: Hashable {
        var cacheKey: CacheKey
        var revision: Revision

        init(_ item: StoredItem, _ version: String) {
            cacheKey = CacheKey(key: item.key, version: version)
            revision = item.stored.revision
        }
    }

    /// A conversion that is in progress.
    private struct InFlight {
        /// Identifies the state of the CRD under which the conversion was started.
        var edition: String
        var task: Task<Outcome, Never>
    }
    private struct State {
        var cache = ConversionCache()
        var inFlight: [ConversionKey: InFlight] = [:]
    }

    private let state = Mutex(State())
    private let webhooks: WebhookClient?

    /// `webhooks` is nil if this server calls no webhooks.
    init(_ webhooks: WebhookClient?) { self.webhooks = webhooks }

    /// Whether the webhook must convert the object before it can be shown as `resource`.
    /// `resource.custom` is nil for a built-in kind. Its `traits` are the CRD's settings for the version
    /// `traits.version`.
    static func isNeeded(_ stored: StoredObject, _ resource: ResourceSchema) -> Bool {
        guard let traits = resource.custom?.traits, traits.webhook != nil, !stored.isConverted else { return false }
        return traits.version(of: stored) != traits.version
    }

    /// Returns the object in the version of `resource` if no conversion is needed or the result is cached; otherwise
    /// nil.
    func cached(_ item: StoredItem, as resource: ResourceSchema) -> StoredObject? {
        guard Self.isNeeded(item.stored, resource), let traits = resource.custom?.traits else { return item.stored }
        return state.withLock {
            $0.cache.find(
                CacheKey(key: item.key, version: traits.version), item.stored.revision, edition: traits.edition)
        }
    }

    /// Converts the objects to the version of `resource`, keeping their order. Each object comes from the cache, from a
    /// call that another request has already started, or from a new call.
    func convert(
        _ items: [StoredItem], to resource: ResourceSchema, _ schema: SchemaTable, _ view: KVView
    ) async throws(StatusError) -> [StoredObject] {
        guard let traits = resource.custom?.traits, traits.webhook != nil else { return items.map(\.stored) }
        var convertedByKey: [ConversionKey: StoredObject] = [:]
        var sharedTasks: [Task<Outcome, Never>] = []
        var ownTask: Task<Outcome, Never>?
        state.withLock { state in
            var missing: [StoredItem] = []
            for item in items where Self.isNeeded(item.stored, resource) {
                let conversionKey = ConversionKey(item, traits.version)
                if let cached = state.cache.find(
                    conversionKey.cacheKey, conversionKey.revision, edition: traits.edition)
                {
                    convertedByKey[conversionKey] = cached
                } else if let inFlight = state.inFlight[conversionKey], inFlight.edition == traits.edition {
                    if !sharedTasks.contains(inFlight.task) { sharedTasks.append(inFlight.task) }
                } else {
                    missing.append(item)
                }
            }
            if missing.isEmpty { return }
            let task = startConversion(missing, resource, schema, view)
            for item in missing {
                state.inFlight[ConversionKey(item, traits.version)] = InFlight(edition: traits.edition, task: task)
            }
            ownTask = task
        }
        for task in sharedTasks + [ownTask].compactMap({ $0 }) {
            convertedByKey.merge(try await task.value.get()) { _, new in new }
        }
        var result: [StoredObject] = []
        result.reserveCapacity(items.count)
        for item in items {
            guard Self.isNeeded(item.stored, resource) else {
                result.append(item.stored)
                continue
            }
            guard let converted = convertedByKey[ConversionKey(item, traits.version)] else {
                throw Status.internalError("the conversion of an object is missing")
            }
            result.append(converted)
        }
        return result
    }

    private func startConversion(
        _ items: [StoredItem], _ resource: ResourceSchema, _ schema: SchemaTable, _ view: KVView
    ) -> Task<Outcome, Never> {
        Task {
            var results: [ConversionKey: StoredObject] = [:]
            var outcome: Outcome = .success([:])
            do throws(StatusError) {
                for batch in Self.batches(items) {
                    results.merge(try await convertBatch(batch, resource, schema, view)) { $1 }
                }
                outcome = .success(results)
            } catch {
                outcome = .failure(error)
            }
            finishConversion(items, resource, results)
            return outcome
        }
    }

    /// Caches the results, and removes the objects from the conversions in flight.
    private func finishConversion(
        _ items: [StoredItem], _ resource: ResourceSchema, _ results: [ConversionKey: StoredObject]
    ) {
        guard let traits = resource.custom?.traits else { return }
        state.withLock { state in
            for item in items {
                let conversionKey = ConversionKey(item, traits.version)
                if let object = results[conversionKey] {
                    state.cache.put(conversionKey.cacheKey, object, edition: traits.edition)
                }
                if state.inFlight[conversionKey]?.edition == traits.edition { state.inFlight[conversionKey] = nil }
            }
        }
    }

    /// Splits the objects into one batch per webhook call. A batch has one stored version and stays within the call
    /// limits.
    private static func batches(_ items: [StoredItem]) -> [[StoredItem]] {
        var batches: [[StoredItem]] = []
        for (_, group) in Dictionary(grouping: items, by: \.stored.version).sorted(by: { $0.key < $1.key }) {
            var batch: [StoredItem] = []
            var bytes = 0
            for item in group {
                if !batch.isEmpty, batch.count == callObjectsMax || bytes + item.stored.bytes.count > callBytesMax {
                    batches.append(batch)
                    batch = []
                    bytes = 0
                }
                batch.append(item)
                bytes += item.stored.bytes.count
            }
            batches.append(batch)
        }
        return batches
    }
}

// Calls to the webhook.
extension ObjectConverter {
    /// Converts objects that are stored in one version.
    private func convertBatch(
        _ items: [StoredItem], _ resource: ResourceSchema, _ schema: SchemaTable, _ view: KVView
    ) async throws(StatusError) -> [ConversionKey: StoredObject] {
        guard let traits = resource.custom?.traits, let first = items.first else { return [:] }
        let name = GroupVersionResource(resource.group, traits.version(of: first.stored), resource.plural)
        // The resource in the version in which the objects are stored.
        guard let stored = schema.resource(name) else {
            throw ConversionReview.conversionError(
                "request to convert CR from an invalid group/version: \(name.apiVersion)")
        }
        var originals: [JSON] = []
        for item in items {
            guard let json = item.stored.tree(stored) else { throw Status.internalError("a stored object is damaged") }
            originals.append(json)
        }
        let objects = try await convert(originals, to: resource, view)
        var results: [ConversionKey: StoredObject] = [:]
        for (item, object) in zip(items, objects) {
            let value = StoredObject.encode(object, version: traits.version)
            guard var converted = StoredObject(value, revision: item.stored.revision) else { continue }
            converted.isConverted = true
            results[ConversionKey(item, traits.version)] = converted
        }
        return results
    }

    /// Lets the webhook convert the objects, which all have one version, to the version of `resource`.
    func convert(
        _ originals: [JSON], to resource: ResourceSchema, _ view: KVView
    ) async throws(StatusError) -> [JSON] {
        guard let custom = resource.custom, let webhook = custom.traits.webhook else { return originals }
        let review = try ConversionReview(
            originals, to: resource.kind, uid: Identity.uid(), supportedVersions: webhook.reviewVersions)
        guard let webhooks else { throw review.failure("failed: this server calls no webhooks") }
        let response: JSON
        do throws(WebhookFailure) {
            response = try await webhooks.post(
                Wire.buffer(review.body), to: try WebhookURL(WebhookClientConfig(webhook.client)),
                answerBytesMax: Self.answerBytesMax, timeout: Self.timeout, view)
        } catch {
            throw review.failure("failed: \(error.message)")
        }
        let schema = custom.schema
        return try review.objects(in: response).map { object in
            // Prunes the fields that the target version's schema lacks.
            var normalizer = ObjectNormalizer(nil, fillsDefaults: false)
            return normalizer.normalize(object, schema)
        }
    }
}

extension CustomKind.Traits {
    /// The version in which an object is stored.
    func version(of stored: StoredObject) -> String { stored.version.isEmpty ? firstStoredVersion : stored.version }
}
