// Streams a watch over HTTP, as JSON lines or protobuf frames. Each event is encoded once and shared by all watchers of
// the same format. A slow client is disconnected when its backlog exceeds the limit, or when its account exceeds its
// share of unread responses. It then resumes from its last resourceVersion.
import API
import KVCore
import NIOCore
import NetHTTP
import Objects
import Synchronization

final class HTTPWatchSink: WatchSink {
    /// Existing objects are sent in pieces of this size, because each frame wakes the client.
    private static let chunkBytes: Int = 28 << 10

    private let exchange: Exchange
    private let outlet: WatchOutlet
    private let resource: ResourceSchema
    private let backlogBytesMax: Int
    private let backlog: BacklogCharge
    /// Collects the writes of all watches, and hands them to the connections' event loops together.
    private let batch: ResponseBatch
    /// The metric that counts the events sent.
    private let events: SeriesCounter
    private let onEnd: @Sendable () -> Void
    private let isProtobuf: Bool
    /// The version of `meta.k8s.io`, if the client wants only metadata.
    private let metadataVersion: String?
    private let transcoder: StoredProtobuf?
    /// The cache key for this watch's encoding of an event. `deliver` fills in `type` and `includesColumns`.
    private let encodingKey: FeedEvent.EncodingKey
    private let sentColumns = Atomic<Bool>(false)
    private let isEnded = Atomic<Bool>(false)

    init(
        _ exchange: Exchange, _ outlet: WatchOutlet, _ resource: ResourceSchema, backlogBytesMax: Int,
        batch: ResponseBatch, events: SeriesCounter, onEnd: @escaping @Sendable () -> Void
    ) {
        self.exchange = exchange
        self.outlet = outlet
        self.resource = resource
        self.backlogBytesMax = backlogBytesMax
        backlog = BacklogCharge(exchange.responseBudget, exchange.attributes.user)
        isProtobuf = WatchFrame.isUsed(exchange.representation, resource, exchange.schema)
        switch exchange.representation.form {
        case .metadata(let version), .metadataList(let version): metadataVersion = version
        case .object, .table: metadataVersion = nil
        }
        transcoder = isProtobuf ? StoredProtobuf(resource, metadataVersion: metadataVersion, in: exchange.schema) : nil
        encodingKey = FeedEvent.EncodingKey(
            type: .added, apiVersion: resource.resource.apiVersion, representation: exchange.representation,
            rows: exchange.rows, includesColumns: false)
        self.batch = batch
        self.events = events
        self.onEnd = onEnd
        outlet.onSent { [backlog] in backlog.releaseAll() }
    }

    /// Sends the existing objects as ADDED events, as fast as the client reads them, and then calls `done`. Runs on the
    /// connection's event loop.
    func sendInitial(_ objects: ArraySlice<FeedObject>, then done: @escaping @Sendable () -> Void) {
        let chunkBytes: Int = outlet.joinsEvents ? Self.chunkBytes : 1
        var rest = objects
        while outlet.isWritable, !rest.isEmpty {
            var chunk: ByteBuffer = ByteBuffer()
            while chunk.readableBytes < chunkBytes, let object = rest.popFirst() {
                chunk.writeImmutableBuffer(
                    encode(.added, object, includesColumns: claimColumnDefinitions(), revision: nil))
                object.dropCaches()
            }
            outlet.write(chunk)
        }
        if rest.isEmpty { return done() }
        let unsent = NIOLoopBound(rest, eventLoop: exchange.response.eventLoop)
        outlet.onWritable {
            if !self.outlet.isFinished { self.sendInitial(unsent.value, then: done) }
        }
    }

    /// Returns true for the first event of a Table watch, which must include the column definitions; false afterwards.
    private func claimColumnDefinitions() -> Bool {
        guard case .table = exchange.representation.form else { return false }
        return !sentColumns.exchange(true, ordering: .relaxed)
    }

    /// Sends an event. Returns false if the watch has ended, or is ended now because its client is too slow.
    func deliver(_ type: WatchEventType, _ object: FeedObject, _ event: FeedEvent) -> Bool {
        if isEnded.load(ordering: .relaxed) { return false }
        guard outlet.pendingBytes <= backlogBytesMax, chargeBacklog() else {
            end()
            outlet.reset()
            return false
        }
        let columns = claimColumnDefinitions()
        var key = encodingKey
        (key.type, key.includesColumns) = (type, columns)
        let bytes = event.bytes(key) { encode(type, object, includesColumns: columns, revision: event.revision) }
        outlet.write(bytes, batch: batch)
        events.increment()
        return true
    }

    /// Charges the bytes that this client has not read to its account. Returns false if the account's share is used up.
    private func chargeBacklog() -> Bool {
        switch backlog.charge(outlet.pendingBytes) {
        case .sufficient: return true
        case .overBudget: return false
        case .raised:
            outlet.onWritable { [backlog] in backlog.releaseAll() }
            // Releases the charge if the response ended meanwhile, since no later callback would release it.
            if outlet.isFinished { backlog.releaseAll() }
            return true
        }
    }

    /// Encodes one event. `revision`, if given, replaces the object's resourceVersion: a deleted object must show the
    /// revision of its deletion.
    private func encode(
        _ type: WatchEventType, _ object: FeedObject, includesColumns: Bool, revision: Revision?
    )
        -> ByteBuffer
    {
        if isProtobuf {
            if let body = transcoder?.object(object.stored, revision: revision) {
                return WatchFrame.bytes(type.rawValue, envelope: body)
            }
            var json = object.tree(resource)
            if let revision { json["metadata", "resourceVersion"] = .string("\(revision)") }
            if let metadataVersion { json = Renderer.partial(json, metadataVersion) }
            return WatchFrame.bytes(type.rawValue, json, exchange.schema)
        }
        var buffer = ByteBuffer()
        buffer.reserveCapacity(object.stored.textBytes + 256)
        buffer.writeStaticString("{\"type\":\"")
        buffer.writeString(type.rawValue)
        buffer.writeStaticString("\",\"object\":")
        switch exchange.representation.form {
        // The stored bytes cannot be copied, because the object must be converted or adapted to its CRD.
        case .object where !resource.isServedAsStored(object.stored):
            var json = object.tree(resource)
            if let revision { json["metadata", "resourceVersion"] = .string("\(revision)") }
            buffer.writeBytes(json.serialized())
        case .object: object.stored.writeObject(resource.kind, into: &buffer, revision: revision)
        case .metadata(let version), .metadataList(let version):
            buffer.writeKind("PartialObjectMetadata", "meta.k8s.io/\(version)")
            buffer.writeStaticString(",\"metadata\":")
            object.stored.writeMetadata(into: &buffer, revision: revision)
            buffer.writeStaticString("}")
        case .table(let version):
            var json = object.tree(resource)
            if let revision { json["metadata", "resourceVersion"] = .string("\(revision)") }
            let table = exchange.renderer.table(
                [json], resource, version, ["resourceVersion": .string(json.resourceVersion)], exchange.rows,
                includesColumns: includesColumns)
            buffer.writeBytes(table.serialized())
        }
        buffer.writeStaticString("}\n")
        return buffer
    }

    func bookmark(_ revision: Revision) { bookmark(revision, endsInitial: false) }

    /// `endsInitial` marks the bookmark that follows the existing objects of a `sendInitialEvents` watch.
    func bookmark(_ revision: Revision, endsInitial: Bool) {
        var metadata: JSON = ["resourceVersion": .string("\(revision)")]
        if endsInitial { metadata["annotations"] = ["k8s.io/initial-events-end": "true"] }
        var object: JSON = [
            "kind": .string(resource.kind.kind), "apiVersion": .string(resource.resource.apiVersion),
            "metadata": metadata
        ]
        switch exchange.representation.form {
        case .object: break
        case .metadata(let version), .metadataList(let version): object = Renderer.partial(object, version)
        case .table(let version):
            object = exchange.renderer.table(
                [object], resource, version, ["resourceVersion": .string("\(revision)")], exchange.rows,
                includesColumns: claimColumnDefinitions())
        }
        write("BOOKMARK", object)
    }

    func fail(_ error: StatusError) {
        write("ERROR", error.status)
        finish()
    }

    private func write(_ type: String, _ object: JSON) {
        if isEnded.load(ordering: .relaxed) { return }
        if isProtobuf { return outlet.write(WatchFrame.bytes(type, object, exchange.schema)) }
        var bytes = (["type": .string(type), "object": object] as JSON).serialized()
        bytes.append(UInt8(ascii: "\n"))
        outlet.write(ByteBuffer(bytes: bytes))
    }

    /// Ends the watch and completes its response, which `end` alone does not.
    func finish() {
        end()
        outlet.end()
    }

    /// Marks the watch as ended and calls `onEnd`, once.
    func end() {
        if !isEnded.exchange(true, ordering: .relaxed) { onEnd() }
    }
}
