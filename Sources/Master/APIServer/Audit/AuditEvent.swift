// One audit event: an Event of `audit.k8s.io/v1`. A request only collects the parts. Bodies are decoded on the thread
// that makes the event's text, and appear only at the levels Request and RequestResponse.
import API
import NIOCore
import Objects
import Synchronization

/// A body as the client or the server sent it.
struct AuditBody: Sendable {
    /// A body above this size is left out of the event.
    static let bytesMax = 8 << 20

    let bytes: ByteBuffer
    let contentType: String?
    let schema: SchemaTable

    /// The decoded body; nil if it cannot be decoded.
    var tree: JSON? {
        // Maps patch types to their encoding: `*-patch+json` is JSON, and an apply patch is YAML.
        let type = contentType.flatMap { MediaType($0)?.type } ?? "application/json"
        let isPatch = type.hasSuffix("-patch+json")
        let isApply = type == "application/apply-patch+yaml"
        let encoding = isPatch ? "application/json" : (isApply ? "application/yaml" : type)
        do throws(StatusError) {
            // `wanted` names the expected kind in error messages, which are discarded here.
            return try BodyDecoder(schema: schema).parse(bytes, contentType: encoding).tree
        } catch {
            return nil
        }
    }
}

struct AuditEvent: Sendable {
    var level: AuditLevel
    var omitsManagedFields: Bool
    var auditID: String
    var stage = AuditStage.received
    var uri: String
    /// The request's attributes, with the authenticated user (before impersonation).
    var attributes: RequestAttributes
    /// Whether the request was authenticated.
    var isAuthenticated: Bool
    var impersonated: UserInfo?
    var sourceIPs: [String]
    var userAgent: String
    /// The HTTP status code; 0 until the request is answered.
    var code = 0
    /// The Status object of the response, or the part of it that explains the code.
    var status: JSON?
    var request: AuditBody?
    var response: AuditBody?
    /// The times of the request's arrival and of this event's stage, in seconds since 1970.
    var receivedAt: Double
    var stageAt: Double
    var annotations: [String: String] = [:]

    /// The approximate size in memory: the URI and the bodies, plus 1 KiB for all other fields.
    var bytes: Int {
        1024 + uri.utf8.count + (request?.bytes.readableBytes ?? 0) + (response?.bytes.readableBytes ?? 0)
    }

    /// The event as an item of an EventList, where items do not repeat their kind.
    var text: [UInt8] {
        var json: JSON = [
            "level": .string(level.name), "auditID": .string(auditID), "stage": .string(stage.rawValue),
            "requestURI": .string(uri), "verb": .string(attributes.verb),
            "user": isAuthenticated ? attributes.user.tree : [:]
        ]
        if let impersonated { json["impersonatedUser"] = impersonated.tree }
        if !sourceIPs.isEmpty { json["sourceIPs"] = .array(sourceIPs.map { .string($0) }) }
        if !userAgent.isEmpty { json["userAgent"] = .string(userAgent) }
        let requestObject = attributes.isResourceRequest ? request?.tree : nil
        if attributes.isResourceRequest { json["objectRef"] = objectReference(requestObject) }
        if code != 0 { json["responseStatus"] = responseStatus }
        if level >= .request, let requestObject { json["requestObject"] = .some(omittingManagedFields(requestObject)) }
        if level == .requestResponse, attributes.isResourceRequest, let responseObject = response?.tree {
            json["responseObject"] = .some(omittingManagedFields(responseObject))
        }
        json["requestReceivedTimestamp"] = .string(Timestamp.microText(receivedAt))
        json["stageTimestamp"] = .string(Timestamp.microText(stageAt))
        if !annotations.isEmpty {
            json["annotations"] = .object(
                JSONObject(
                    uniqueMembers: annotations.sorted { $0.key < $1.key }.map {
                        .init(key: $0.key, value: .string($0.value))
                    }))
        }
        return json.serialized()
    }

    /// The event without its bodies, for backends that limit the size of events.
    var truncated: AuditEvent {
        var event = self
        (event.request, event.response) = (nil, nil)
        event.annotations["audit.k8s.io/truncated"] = "true"
        return event
    }

    private var responseStatus: JSON {
        var result: JSON = ["metadata": [:]]
        for member in ["status", "message", "reason", "details"] {
            if let value = status?[member], !value.isNull { result[member] = value }
        }
        result["code"] = .int(Int64(code))
        return result
    }

    /// Builds the event's `objectRef`. Fields that the path does not contain come from the body of a create or update.
    private func objectReference(_ body: JSON?) -> JSON {
        let bodyIsObject = ["create", "update"].contains(attributes.verb)
        let metadata = bodyIsObject ? body?["metadata"] : nil
        func text(_ member: String) -> String { metadata?[member]?.string ?? "" }
        let members: [(key: String, value: String)] = [
            ("resource", attributes.resource),
            ("namespace", attributes.namespace.isEmpty ? text("namespace") : attributes.namespace),
            ("name", attributes.name.isEmpty ? text("name") : attributes.name), ("uid", text("uid")),
            ("apiGroup", attributes.group), ("apiVersion", attributes.version),
            ("resourceVersion", text("resourceVersion")), ("subresource", attributes.subresource)
        ]
        return .object(
            JSONObject(
                uniqueMembers: members.filter { !$0.value.isEmpty }.map { .init(key: $0.key, value: .string($0.value)) }
            ))
    }

    /// Removes `managedFields` from an object, a list or a Table, if the policy asks for that.
    private func omittingManagedFields(_ json: JSON) -> JSON {
        guard omitsManagedFields, case .object = json else { return json }
        var object = json
        func strip(_ object: inout JSON) {
            if object["metadata", "managedFields"] != nil { object["metadata", "managedFields"] = nil }
        }
        strip(&object)
        if let items = object["items"]?.elements {
            object["items"] = .array(
                items.map { item in
                    var item = item
                    strip(&item)
                    return item
                })
        }
        if let rows = object["rows"]?.elements {
            object["rows"] = .array(
                rows.map { row in
                    var row = row
                    if row["object", "metadata", "managedFields"] != nil {
                        row["object", "metadata", "managedFields"] = nil
                    }
                    return row
                })
        }
        return object
    }
}

/// An event on its way to all backends. Its text is made once, by the first backend that needs it.
final class AuditRecord: Sendable {
    private static let linePrefix = Array(#"{"kind":"Event","apiVersion":"audit.k8s.io/v1","#.utf8)

    /// The approximate size in memory.
    let bytes: Int
    private let event: AuditEvent
    private let cachedText = Mutex<[UInt8]?>(nil)

    init(_ event: AuditEvent) {
        self.event = event
        bytes = event.bytes
    }

    var text: [UInt8] {
        cachedText.withLock { cachedText in
            if let cachedText { return cachedText }
            let text = event.text
            cachedText = text
            return text
        }
    }

    /// The serialized event, without its bodies if it is longer than `bytesMax`; nil if it is still too long.
    func text(bytesMax: Int) -> [UInt8]? {
        if text.count <= bytesMax { return text }
        let truncatedText = event.truncated.text
        return truncatedText.count <= bytesMax ? truncatedText : nil
    }

    /// Turns an event's text into a line of the log file, by adding `kind`, `apiVersion` and a newline.
    static func line(_ text: [UInt8]) -> [UInt8] {
        var line = linePrefix
        line.reserveCapacity(linePrefix.count + text.count)
        // Drops the opening brace, which the prefix already has.
        line += text.dropFirst()
        line.append(UInt8(ascii: "\n"))
        return line
    }
}
