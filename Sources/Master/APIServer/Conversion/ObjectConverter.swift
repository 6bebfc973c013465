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

    private typealias Name = ConvertedObjects.Name
    private typealias Outcome = Result<[Form: StoredObject], StatusError>

    /// An object at one revision in one version. A watch event contains two revisions of an object.
    private struct Form: Hashable {
        var name: Name
        var revision: Revision

        init(_ item: StoredItem, _ version: String) {
            name = Name(key: item.key, version: version)
            revision = item.stored.revision
        }
    }

    /// A conversion that is in progress.
    private struct Running {
        var edition: String
        var work: Task<Outcome, Never>
    }
    private struct State {
        var known = ConvertedObjects()
        var running: [Form: Running] = [:]
    }

    private let state = Mutex(State())
    private let webhooks: WebhookClient?

    /// `webhooks` is nil if this server calls no webhooks.
    init(_ webhooks: WebhookClient?) { self.webhooks = webhooks }

    /// Whether the webhook must convert the object before it can be shown as `resource`.
    static func isNeeded(_ stored: StoredObject, _ resource: ResourceSchema) -> Bool {
        guard let traits = resource.custom?.traits, traits.webhook != nil, !stored.isConverted else { return false }
        return traits.version(of: stored) != traits.version
    }

    /// Returns the object in the version of `resource` if no conversion is needed or the result is cached; otherwise
    /// nil.
    func known(_ item: StoredItem, as resource: ResourceSchema) -> StoredObject? {
        guard Self.isNeeded(item.stored, resource), let traits = resource.custom?.traits else { return item.stored }
        return state.withLock {
            $0.known.find(Name(key: item.key, version: traits.version), item.stored.revision, edition: traits.edition)
        }
    }

    /// Converts the objects to the version of `resource`, keeping their order. Each object comes from the cache, from a
    /// call that another request has already started, or from a new call.
    func convert(
        _ items: [StoredItem], to resource: ResourceSchema, _ schema: SchemaTable, _ view: KVView
    ) async throws(StatusError) -> [StoredObject] {
        guard let traits = resource.custom?.traits, traits.webhook != nil else { return items.map(\.stored) }
        var found: [Form: StoredObject] = [:]
        var others: [Task<Outcome, Never>] = []
        var mine: Task<Outcome, Never>?
        state.withLock { state in
            var missing: [StoredItem] = []
            for item in items where Self.isNeeded(item.stored, resource) {
                let form = Form(item, traits.version)
                if let known = state.known.find(form.name, form.revision, edition: traits.edition) {
                    found[form] = known
                } else if let running = state.running[form], running.edition == traits.edition {
                    if !others.contains(running.work) { others.append(running.work) }
                } else {
                    missing.append(item)
                }
            }
            if missing.isEmpty { return }
            let work = start(missing, resource, schema, view)
            for item in missing {
                state.running[Form(item, traits.version)] = Running(edition: traits.edition, work: work)
            }
            mine = work
        }
        for work in others + [mine].compactMap({ $0 }) {
            found.merge(try await work.value.get()) { _, new in new }
        }
        var result: [StoredObject] = []
        result.reserveCapacity(items.count)
        for item in items {
            guard Self.isNeeded(item.stored, resource) else {
                result.append(item.stored)
                continue
            }
            guard let converted = found[Form(item, traits.version)] else {
                throw Status.internalError("the conversion of an object is missing")
            }
            result.append(converted)
        }
        return result
    }

    private func start(
        _ items: [StoredItem], _ resource: ResourceSchema, _ schema: SchemaTable, _ view: KVView
    ) -> Task<Outcome, Never> {
        Task {
            var made: [Form: StoredObject] = [:]
            var outcome: Outcome = .success([:])
            do throws(StatusError) {
                for part in Self.parts(items) { made.merge(try await call(part, resource, schema, view)) { $1 } }
                outcome = .success(made)
            } catch {
                outcome = .failure(error)
            }
            end(items, resource, made)
            return outcome
        }
    }

    private func end(_ items: [StoredItem], _ resource: ResourceSchema, _ made: [Form: StoredObject]) {
        guard let traits = resource.custom?.traits else { return }
        state.withLock { state in
            for item in items {
                let form = Form(item, traits.version)
                if let object = made[form] { state.known.put(form.name, object, edition: traits.edition) }
                if state.running[form]?.edition == traits.edition { state.running[form] = nil }
            }
        }
    }

    /// Splits the objects into one part per webhook call. A part has one stored version and stays within the call
    /// limits.
    private static func parts(_ items: [StoredItem]) -> [[StoredItem]] {
        var parts: [[StoredItem]] = []
        for (_, group) in Dictionary(grouping: items, by: \.stored.version).sorted(by: { $0.key < $1.key }) {
            var part: [StoredItem] = []
            var bytes = 0
            for item in group {
                if !part.isEmpty, part.count == callObjectsMax || bytes + item.stored.bytes.count > callBytesMax {
                    parts.append(part)
                    part = []
                    bytes = 0
                }
                part.append(item)
                bytes += item.stored.bytes.count
            }
            parts.append(part)
        }
        return parts
    }
}

// Calls to the webhook.
extension ObjectConverter {
    /// Converts objects that are stored in one version.
    private func call(
        _ items: [StoredItem], _ resource: ResourceSchema, _ schema: SchemaTable, _ view: KVView
    ) async throws(StatusError) -> [Form: StoredObject] {
        guard let traits = resource.custom?.traits, let first = items.first else { return [:] }
        let name = GroupVersionResource(resource.group, traits.version(of: first.stored), resource.plural)
        guard let stored = schema.resource(name) else {
            throw ConversionReview.refusal("request to convert CR from an invalid group/version: \(name.apiVersion)")
        }
        var originals: [JSON] = []
        for item in items {
            guard let tree = item.stored.tree(stored) else { throw Status.internalError("a stored object is damaged") }
            originals.append(tree)
        }
        let objects = try await convert(originals, to: resource, view)
        var made: [Form: StoredObject] = [:]
        for (item, object) in zip(items, objects) {
            let value = StoredObject.encode(object, version: traits.version)
            guard var converted = StoredObject(value, revision: item.stored.revision) else { continue }
            converted.isConverted = true
            made[Form(item, traits.version)] = converted
        }
        return made
    }

    /// Lets the webhook convert the objects, which all have one version, to the version of `resource`.
    func convert(
        _ originals: [JSON], to resource: ResourceSchema, _ view: KVView
    ) async throws(StatusError) -> [JSON] {
        guard let custom = resource.custom, let webhook = custom.traits.webhook else { return originals }
        let review = try ConversionReview(
            originals, to: resource.kind, uid: Identity.uid(), known: webhook.reviewVersions)
        guard let webhooks else { throw review.failure("failed: this server calls no webhooks") }
        let answer: JSON
        do throws(WebhookFailure) {
            answer = try await webhooks.post(
                Wire.buffer(review.body), to: try WebhookURL(WebhookPlace(webhook.client)),
                answerBytesMax: Self.answerBytesMax, timeout: Self.timeout, view)
        } catch {
            throw review.failure("failed: \(error.message)")
        }
        let schema = custom.schema
        return try review.objects(in: answer).map { object in
            var normalizer = ObjectNormalizer(nil, fillsDefaults: false)
            return normalizer.normalize(object, schema)
        }
    }
}

extension CustomKind.Traits {
    /// The version in which an object is stored.
    func version(of stored: StoredObject) -> String { stored.version.isEmpty ? firstStoredVersion : stored.version }
}
