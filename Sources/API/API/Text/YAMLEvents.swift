// The parser events of a YAML text, read with the libyaml that Yams includes. It accepts UTF-8, and UTF-16 with a
// byte-order mark. Its error messages match upstream's, whose parser descends from libyaml. It owns libyaml's memory
// and must never hand out a pointer into it.
import CYaml

/// One event of the YAML parser.
enum YAMLEvent {
    case scalar(YAMLScalarText, anchor: String?)
    case alias(String)
    case sequenceStart(anchor: String?)
    case sequenceEnd
    case mappingStart(anchor: String?)
    case mappingEnd
    case documentStart, documentEnd
    case streamEnd
}

/// A scalar as it is written.
struct YAMLScalarText {
    var text: String
    /// Whether the scalar is neither quoted nor a block, so that its type is inferred from its text.
    var isPlain: Bool
    /// `tag:yaml.org,2002:str` and the like; nil when none is written.
    var tag: String?
}

struct YAMLEvents: ~Copyable {
    /// The parser is allocated separately, because libyaml keeps a pointer to it and so it must not move.
    private let parser: UnsafeMutablePointer<yaml_parser_t>
    private let text: UnsafeMutableBufferPointer<UInt8>
    /// The line on which the last event begins, counted from 1.
    private(set) var line = 1

    init(_ bytes: [UInt8]) {
        text = .allocate(capacity: bytes.count)
        _ = text.initialize(from: bytes)
        parser = .allocate(capacity: 1)
        parser.initialize(to: yaml_parser_t())
        yaml_parser_initialize(parser)
        yaml_parser_set_input_string(parser, text.baseAddress, text.count)
    }

    deinit {
        yaml_parser_delete(parser)
        parser.deallocate()
        text.deallocate()
    }

    mutating func next() throws(YAMLError) -> YAMLEvent {
        var event = yaml_event_t()
        while true {
            guard yaml_parser_parse(parser, &event) == 1 else { throw YAMLError(message: errorMessage) }
            defer { yaml_event_delete(&event) }
            line = event.start_mark.line + 1
            if let converted = Self.event(event) { return converted }
        }
    }

    /// Converts a libyaml event; nil for the start of the stream.
    private static func event(_ event: yaml_event_t) -> YAMLEvent? {
        switch event.type {
        case YAML_SCALAR_EVENT: .scalar(scalar(event), anchor: string(event.data.scalar.anchor))
        case YAML_ALIAS_EVENT: .alias(string(event.data.alias.anchor) ?? "")
        case YAML_SEQUENCE_START_EVENT: .sequenceStart(anchor: string(event.data.sequence_start.anchor))
        case YAML_SEQUENCE_END_EVENT: .sequenceEnd
        case YAML_MAPPING_START_EVENT: .mappingStart(anchor: string(event.data.mapping_start.anchor))
        case YAML_MAPPING_END_EVENT: .mappingEnd
        case YAML_DOCUMENT_START_EVENT: .documentStart
        case YAML_DOCUMENT_END_EVENT: .documentEnd
        case YAML_STREAM_END_EVENT, YAML_NO_EVENT: .streamEnd
        default: nil
        }
    }

    private static func scalar(_ event: yaml_event_t) -> YAMLScalarText {
        let scalar = event.data.scalar
        let bytes = UnsafeBufferPointer(start: scalar.value, count: scalar.length)
        // The two flags say whether libyaml would infer the type as for a plain or as for a quoted scalar. The second
        // one alone makes the scalar a string.
        let isTagged = scalar.plain_implicit == 0 && scalar.quoted_implicit != 0
        return YAMLScalarText(
            text: String(decoding: bytes, as: UTF8.self),
            isPlain: scalar.style == YAML_PLAIN_SCALAR_STYLE && !isTagged, tag: string(scalar.tag))
    }

    private static func string(_ text: UnsafeMutablePointer<yaml_char_t>?) -> String? {
        text.map { String(cString: $0) }
    }

    /// The parser's error in the words of go-yaml, including three oddities of that library:
    /// - The line number is that of the error's context if there is one, otherwise that of the problem itself.
    /// - Scanner errors count lines from 1, and parser errors from 0.
    /// - An error in the first line has no line number.
    private var errorMessage: String {
        let error = parser.pointee
        let reason = error.problem.map { String(cString: $0) } ?? "out of memory"
        guard error.error == YAML_SCANNER_ERROR || error.error == YAML_PARSER_ERROR else { return "yaml: \(reason)" }
        let lines = [error.context == nil ? 0 : error.context_mark.line, error.problem_mark.line]
        guard let line = lines.first(where: { $0 > 0 }) else { return "yaml: \(reason)" }
        return "yaml: line \(error.error == YAML_SCANNER_ERROR ? line + 1 : line): \(reason)"
    }
}
