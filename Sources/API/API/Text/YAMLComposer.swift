// Builds JSON trees from YAML events in one pass. Keys are sorted, as by upstream's converter. The depth, and the nodes
// and bytes that aliases repeat, are limited: a small input must not become a large tree.

struct YAMLComposer: ~Copyable {
    /// A tree that has an anchor, with the node and byte counts that each alias of it adds.
    private struct Anchored {
        var tree: JSON
        var nodes: Int
        var bytes: Int
    }

    private var events: YAMLEvents
    private var anchors: [String: Anchored] = [:]
    private var nodes = 0
    private var bytes = 0
    /// The nodes and bytes that aliases have repeated. Other nodes need no count, because the input size limits them.
    private var repeated = (nodes: 0, bytes: 0)
    private var depth = 0
    /// Keys that were set twice, in upstream's words: `line 5: key "data" already set in map`.
    private(set) var duplicates: [String] = []

    init(_ text: [UInt8]) { events = YAMLEvents(text) }

    /// The next document; nil at the end of the text.
    mutating func document() throws(YAMLError) -> JSON? {
        anchors = [:]
        while true {
            switch try events.next() {
            case .streamEnd: return nil
            case .documentStart:
                let tree = try node(try events.next())
                // Skip the document's end event.
                _ = try events.next()
                return tree
            default: continue
            }
        }
    }

    private mutating func node(_ event: YAMLEvent) throws(YAMLError) -> JSON {
        let before = (nodes: nodes, bytes: bytes)
        nodes += 1
        switch event {
        case .scalar(let scalar, let anchor):
            bytes += scalar.text.utf8.count
            return keep(try YAMLScalar.value(scalar), anchor, before)
        case .alias(let name):
            return try repetition(of: name)
        case .sequenceStart(let anchor): return keep(.array(try sequence()), anchor, before)
        case .mappingStart(let anchor): return keep(.object(try mapping()), anchor, before)
        default: throw YAMLError(message: "yaml: did not find expected node content")
        }
    }

    private mutating func repetition(of name: String) throws(YAMLError) -> JSON {
        guard let found = anchors[name] else { throw YAMLError(message: "yaml: unknown anchor '\(name)' referenced") }
        nodes += found.nodes
        bytes += found.bytes
        repeated = (repeated.nodes + found.nodes, repeated.bytes + found.bytes)
        guard repeated.nodes <= YAML.nodesMax, repeated.bytes <= YAML.bytesMax else {
            throw YAMLError(message: "yaml: document contains excessive aliasing")
        }
        return found.tree
    }

    /// Records `tree` under its anchor, if it has one, and returns it. `before` holds the counts from before the tree.
    private mutating func keep(_ tree: JSON, _ anchor: String?, _ before: (nodes: Int, bytes: Int)) -> JSON {
        if let anchor {
            anchors[anchor] = Anchored(tree: tree, nodes: nodes - before.nodes, bytes: bytes - before.bytes)
        }
        return tree
    }

    private mutating func enter() throws(YAMLError) {
        depth += 1
        guard depth <= YAML.depthMax else { throw YAMLError(message: "yaml: exceeded max depth") }
    }

    private mutating func sequence() throws(YAMLError) -> [JSON] {
        try enter()
        var values: [JSON] = []
        while true {
            let event = try events.next()
            if case .sequenceEnd = event { break }
            values.append(try node(event))
        }
        depth -= 1
        return values
    }

    private mutating func mapping() throws(YAMLError) -> JSONObject {
        try enter()
        var members: [String: JSON] = [:]
        var inherited: [JSONObject] = []
        while true {
            let event = try events.next()
            if case .mappingEnd = event { break }
            let line = events.line
            if case .scalar(let scalar, nil) = event, scalar.isPlain, scalar.tag == nil, scalar.text == "<<" {
                inherited += try merged(try node(try events.next()))
                continue
            }
            let key = try key(event)
            let value = try node(try events.next())
            if members.updateValue(value, forKey: key) != nil { noteDuplicate(key, line) }
        }
        depth -= 1
        for source in inherited { members.merge(source.lazy.map { ($0.key, $0.value) }) { own, _ in own } }
        return JSONObject(uniqueMembers: members.sorted { $0.key < $1.key }.map { .init(key: $0.key, value: $0.value) })
    }

    /// The mappings that a merge key (`<<`) refers to.
    private func merged(_ tree: JSON) throws(YAMLError) -> [JSONObject] {
        let sources = (tree.array ?? [tree]).compactMap(\.object)
        guard sources.count == (tree.array?.count ?? 1) else {
            throw YAMLError(message: "yaml: map merge requires map or sequence of maps as the value")
        }
        return sources
    }

    private mutating func key(_ event: YAMLEvent) throws(YAMLError) -> String {
        if case .scalar(let scalar, let anchor) = event {
            let before = (nodes: nodes, bytes: bytes)
            nodes += 1
            bytes += scalar.text.utf8.count
            _ = keep(.string(scalar.text), anchor, before)
            return try YAMLScalar.key(scalar)
        }
        switch try node(event) {
        case .string(let text): return text
        case .array, .object: throw YAMLError(message: "yaml: invalid map key")
        case let other: return other.text
        }
    }

    private mutating func noteDuplicate(_ key: String, _ line: Int) {
        guard duplicates.count < YAML.duplicatesMax else { return }
        let shown = key.utf8.count > JSONOutline.pathBytesMax ? "\(key.prefix(JSONOutline.pathBytesMax))..." : key
        duplicates.append("line \(line): key \(Go.quote(shown)) already set in map")
    }
}
