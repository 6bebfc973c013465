// Serves the dashboard's static files from `Sources/Master/CDashboard/page`, with a content security policy that
// forbids foreign scripts and resources.
import CDashboard
import NIOCore
import NetHTTP

enum DashboardFiles {
    private static let headers = [
        (
            "content-security-policy",
            "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self' data:; "
                + "base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
        ), ("x-content-type-options", "nosniff"), ("referrer-policy", "no-referrer")
    ]

    private static let responsesByName: [String: HTTPServerResponse] = {
        var responses: [String: HTTPServerResponse] = [:]
        for index in 0..<tern_dashboard_count() {
            let file = tern_dashboard_file(index).pointee
            let bytes = UnsafeRawBufferPointer(start: file.bytes, count: file.length)
            responses[String(cString: file.name)] = HTTPServerResponse(
                status: 200, headers: [("content-type", String(cString: file.type))] + headers,
                body: ByteBuffer(bytes: bytes))
        }
        return responses
    }()

    static func answer(_ name: String) -> HTTPServerResponse? { responsesByName[name] }
}
