// Serializes HTTP/1.1 response headers and chunks, without NIO's encoder because this is the hot path. A header value
// must never break out of its line.
import NIOCore

/// The reason phrase of a status. Rare statuses get a placeholder, because clients read only the number.
func reasonPhrase(_ status: Int) -> StaticString {
    switch status {
    case 100: "Continue"
    case 101: "Switching Protocols"
    case 200: "OK"
    case 201: "Created"
    case 202: "Accepted"
    case 204: "No Content"
    case 206: "Partial Content"
    case 301: "Moved Permanently"
    case 302: "Found"
    case 304: "Not Modified"
    case 307: "Temporary Redirect"
    case 400: "Bad Request"
    case 401: "Unauthorized"
    case 403: "Forbidden"
    case 404: "Not Found"
    case 405: "Method Not Allowed"
    case 406: "Not Acceptable"
    case 408: "Request Timeout"
    case 409: "Conflict"
    case 410: "Gone"
    case 412: "Precondition Failed"
    case 413: "Request Entity Too Large"
    case 415: "Unsupported Media Type"
    case 422: "Unprocessable Entity"
    case 429: "Too Many Requests"
    case 431: "Request Header Fields Too Large"
    case 500: "Internal Server Error"
    case 501: "Not Implemented"
    case 502: "Bad Gateway"
    case 503: "Service Unavailable"
    case 504: "Gateway Timeout"
    default: "Status"
    }
}

extension ByteBuffer {
    /// Writes the status line and the headers. The caller may add headers, and writes the empty line that ends them.
    mutating func writeResponseHead(status: Int, headers: [(String, String)], isHTTP10: Bool = false) {
        writeStaticString(isHTTP10 ? "HTTP/1.0 " : "HTTP/1.1 ")
        writeString(String(status))
        writeStaticString(" ")
        writeStaticString(reasonPhrase(status))
        writeStaticString("\r\n")
        for (name, value) in headers { writeHeader(name, value) }
    }

    mutating func writeHeader(_ name: String, _ value: String) {
        writeOneLine(name)
        writeStaticString(": ")
        writeOneLine(value)
        writeStaticString("\r\n")
    }

    /// Writes the text with control characters replaced by spaces.
    private mutating func writeOneLine(_ text: String) {
        let (space, tab) = (UInt8(ascii: " "), UInt8(ascii: "\t"))
        if text.utf8.contains(where: { $0 < space && $0 != tab }) {
            writeBytes(text.utf8.map { $0 < space ? space : $0 })
        } else {
            writeString(text)
        }
    }

    mutating func writeChunkSize(_ size: Int) {
        writeString(String(size, radix: 16))
        writeStaticString("\r\n")
    }
}
