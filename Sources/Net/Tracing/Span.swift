// A tracing span, and its encoding in the OpenTelemetry protocol (OTLP 1.x, protobuf). No I/O.
import Protobuf

/// The value of a span's attribute.
package enum SpanValue: Sendable, Hashable, ExpressibleByStringInterpolation, ExpressibleByIntegerLiteral {
    case text(String)
    case number(Int64)

    package init(stringLiteral value: String) { self = .text(value) }
    package init(integerLiteral value: Int64) { self = .number(value) }
}

package struct Span: Sendable {
    /// The numbers of OTLP's `SpanKind`. `inside` is OTLP's INTERNAL.
    package enum Kind: UInt64, Sendable { case inside = 1, server = 2 }

    /// Longer strings are truncated, since clients choose some of them.
    static let textBytesMax = 256

    /// The IDs of the trace and of this span.
    package var context: TraceContext
    /// The ID of the parent span; 0 if there is none.
    package var parent: UInt64
    package var name: String
    package var kind: Kind
    /// The start time in seconds since 1970.
    package var start: Double
    package var end: Double
    package var attributes: [(name: String, value: SpanValue)]
    /// The error message; nil if the work succeeded.
    package var failure: String?

    package init(
        _ name: String, _ context: TraceContext, parent: UInt64 = 0, kind: Kind = .inside, start: Double, end: Double,
        attributes: [(name: String, value: SpanValue)] = [], failure: String? = nil
    ) {
        self.context = context
        self.parent = parent
        self.name = name
        self.kind = kind
        self.start = start
        self.end = max(start, end)
        self.attributes = attributes
        self.failure = failure
    }

    /// The body of one request to a collector (`ExportTraceServiceRequest`). `resource` describes the sending process.
    package static func report(_ spans: [Span], from resource: [(name: String, value: SpanValue)]) -> [UInt8] {
        // The nesting: `ResourceSpans` {1 resource, 2 `ScopeSpans` {1 scope, 2 spans}}.
        var report = ProtobufWriter(capacity: spans.count * 256)
        report.message(1) { group in
            group.message(1) { $0.attributes(1, resource) }
            group.message(2) { scope in
                scope.message(1) { $0.string(1, "tern") }
                for span in spans { scope.message(2) { span.write(to: &$0) } }
            }
        }
        return report.bytes
    }

    /// Writes the fields of OTLP's `Span` message.
    private func write(to message: inout ProtobufWriter) {
        message.byteArray(1, Self.bigEndianBytes(context.trace.high) + Self.bigEndianBytes(context.trace.low))
        message.byteArray(2, Self.bigEndianBytes(context.span))
        if parent != 0 { message.byteArray(4, Self.bigEndianBytes(parent)) }
        message.string(5, Self.truncated(name))
        message.uint64(6, kind.rawValue)
        message.field(7, fixed64: Self.nanoseconds(start))
        message.field(8, fixed64: Self.nanoseconds(end))
        message.attributes(9, attributes)
        if let failure {
            message.message(15) { status in
                status.string(2, Self.truncated(failure))
                let statusCodeError: UInt64 = 2
                status.uint64(3, statusCodeError)
            }
        }
    }

    private static func bigEndianBytes(_ value: UInt64) -> [UInt8] {
        stride(from: 56, through: 0, by: -8).map { UInt8(truncatingIfNeeded: value >> UInt64($0)) }
    }

    /// Converts seconds to nanoseconds, rounded to microseconds because a Double cannot hold current timestamps more
    /// precisely.
    private static func nanoseconds(_ seconds: Double) -> UInt64 {
        // The upper limit keeps the result within `UInt64`.
        let clamped = max(0, min(seconds, 1.8e10))
        let microseconds = UInt64((clamped * 1e6).rounded())
        return microseconds * 1000
    }

    static func truncated(_ text: String) -> String {
        text.utf8.count <= textBytesMax ? text : String(decoding: text.utf8.prefix(textBytesMax), as: UTF8.self)
    }
}

extension ProtobufWriter {
    /// Writes attributes as a repeated `KeyValue` field.
    fileprivate mutating func attributes(_ number: UInt32, _ attributes: [(name: String, value: SpanValue)]) {
        for (name, value) in attributes {
            message(number) { pair in
                pair.string(1, name)
                pair.message(2) { content in
                    switch value {
                    case .text(let text): content.field(1, string: Span.truncated(text))
                    case .number(let number): content.field(3, varint: UInt64(bitPattern: number))
                    }
                }
            }
        }
    }
}
