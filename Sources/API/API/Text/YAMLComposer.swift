// Builds JSON trees from YAML events in one pass. Keys are sorted, as by upstream's converter. The depth, and the nodes
// and bytes that aliases repeat, are limited: a small input must not become a large tree.

struct YAMLComposer: ~Copyable {
    /// A tree that has an anchor, with the node and byte counts that each alias of it adds.
    private struct AnchoredNode {
        var json: JSON
        var nodes: Int
        var bytes: Int
        /// The levels of lists and mappings in the tree.
        var height: Int
    }

    private var events: YAMLEvents
    private var anchors: [String: AnchoredNode] = [:]
    /// The number of nodes so far, with aliases expanded. `bytes` counts the text of their scalars in the same way.
    private var nodes = 0
    private var bytes = 0
    /// The nodes and bytes that aliases have repeated. Other nodes need no count, because the input size limits them.
    private var aliasTotals = (nodes: 0, bytes: 0)
    private var depth = 0
    /// The greatest depth reached inside the node that is being composed, with aliases expanded.
    private var deepest = 0
    /// Keys that were set twice, in upstream's words: `line 5: key "data" already set in map`.
    private(set) var duplicates: [String] = []

    init(_ text: [UInt8]) { events = YAMLEvents(text) }

    /// The next document; nil at the end of the text.
    mutating func nextDocument() throws(YAMLError) -> JSON? {
        anchors = [:]
        while true {
            switch try events.next() {
            case .streamEnd: return nil
            case .documentStart:
                let json = try composeNode(try events.next())
                // Skip the document's end event.
                _ = try events.next()
                return json
            default: continue
            }
        }
    }

    private mutating func composeNode(_ event: YAMLEvent) throws(YAMLError) -> JSON {
        let before = (nodes: nodes, bytes: bytes)
        let deepestOutside = deepest
        deepest = depth
        defer { deepest = max(deepest, deepestOutside) }
        nodes += 1
        switch event {
        case .scalar(let scalar, let anchor):
            bytes += scalar.text.utf8.count
            return recordAnchor(try YAMLScalar.value(scalar), anchor, before)
        case .alias(let name):
            return try expandAlias(name)
        case .sequenceStart(let anchor): return recordAnchor(.array(try composeSequence()), anchor, before)
        case .mappingStart(let anchor): return recordAnchor(.object(try composeMapping()), anchor, before)
        default: throw YAMLError(message: "yaml: did not find expected node content")
        }
    }

    private mutating func expandAlias(_ name: String) throws(YAMLError) -> JSON {
        guard let anchored = anchors[name] else {
            throw YAMLError(message: "yaml: unknown anchor '\(name)' referenced")
        }
        nodes += anchored.nodes
        bytes += anchored.bytes
        aliasTotals = (aliasTotals.nodes + anchored.nodes, aliasTotals.bytes + anchored.bytes)
        guard aliasTotals.nodes <= YAML.nodesMax, aliasTotals.bytes <= YAML.bytesMax else {
            throw YAMLError(message: "yaml: document contains excessive aliasing")
        }
        try reach(depth + anchored.height)
        return anchored.json
    }

    /// Records `json` under its anchor, if it has one, and returns it. `before` holds the counts from before the tree.
    private mutating func recordAnchor(_ json: JSON, _ anchor: String?, _ before: (nodes: Int, bytes: Int)) -> JSON {
        if let anchor {
            let height = json.string == nil ? deepest - depth : 0
            anchors[anchor] = AnchoredNode(
                json: json, nodes: nodes - before.nodes, bytes: bytes - before.bytes, height: height)
        }
        return json
    }

    private mutating func enterContainer() throws(YAMLError) {
        depth += 1
        try reach(depth)
    }

    private mutating func reach(_ level: Int) throws(YAMLError) {
        guard level <= YAML.depthMax else { throw YAMLError(message: "yaml: exceeded max depth") }
        deepest = max(deepest, level)
    }

    private mutating func composeSequence() throws(YAMLError) -> [JSON] {
        try enterContainer()
        var values: [JSON] = []
        while true {
            let event = try events.next()
            if case .sequenceEnd = event { break }
            values.append(try composeNode(event))
        }
        depth -= 1
        return values
    }

    private mutating func composeMapping() throws(YAMLError) -> JSONObject {
        try enterContainer()
        var members: [String: JSON] = [:]
        // The mappings that `<<` merges in. The mapping's own keys win, and then those of earlier sources.
        var inherited: [JSONObject] = []
        while true {
            let event = try events.next()
            if case .mappingEnd = event { break }
            let line = events.line
            // The merge key: `<<` without quotes, tag or anchor (the `nil`).
            if case .scalar(let scalar, nil) = event, scalar.isPlain, scalar.tag == nil, scalar.text == "<<" {
                inherited += try mergeSources(try composeNode(try events.next()))
                continue
            }
            let key = try composeKey(event)
            let value = try composeNode(try events.next())
            if members.updateValue(value, forKey: key) != nil { noteDuplicate(key, line) }
        }
        depth -= 1
        for source in inherited { members.merge(source.lazy.map { ($0.key, $0.value) }) { own, _ in own } }
        return JSONObject(uniqueMembers: members.sorted { $0.key < $1.key }.map { .init(key: $0.key, value: $0.value) })
    }

    /// The mappings that a merge key (`<<`) refers to.
    private func mergeSources(_ json: JSON) throws(YAMLError) -> [JSONObject] {
        let sources = (json.array ?? [json]).compactMap(\.object)
        guard sources.count == (json.array?.count ?? 1) else {
            throw YAMLError(message: "yaml: map merge requires map or sequence of maps as the value")
        }
        return sources
    }

    private mutating func composeKey(_ event: YAMLEvent) throws(YAMLError) -> String {
        if case .scalar(let scalar, let anchor) = event {
            let before = (nodes: nodes, bytes: bytes)
            nodes += 1
            bytes += scalar.text.utf8.count
            _ = recordAnchor(.string(scalar.text), anchor, before)
            return try YAMLScalar.key(scalar)
        }
        switch try composeNode(event) {
        case .string(let text): return text
        case .array, .object: throw YAMLError(message: "yaml: invalid map key")
        case let other: return other.text
        }
    }

    private mutating func noteDuplicate(_ key: String, _ line: Int) {
        guard duplicates.count < YAML.duplicatesMax else { return }
        let truncatedKey =
            key.utf8.count > JSONOutline.pathBytesMax ? "\(key.prefix(JSONOutline.pathBytesMax))..." : key
        duplicates.append("line \(line): key \(Go.quote(truncatedKey)) already set in map")
    }
}
