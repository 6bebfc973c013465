// The header fields that the HTTP server accepts in an HTTP/2 request.
import NIOHPACK
import NIOHTTP1
import NetHTTP
import Testing

private let get = [(":method", "GET"), (":scheme", "https"), (":path", "/a?b")]

struct HTTP2RequestHeadTests {
    @Test func `the authority becomes the host, and values keep their blanks`() throws {
        let more = [(":authority", "here"), ("accept", "a, b\tc"), ("content-length", "3"), ("x-none", "")]
        let head = try #require(HTTP2RequestHead(HPACKHeaders(get + more)))
        #expect([head.method, head.target] == ["GET", "/a?b"] && head.contentLength == 3)
        #expect(head.headers.map(\.value) == ["here", "a, b\tc", "3", ""] && head.headers["host"] == ["here"])
        #expect(HTTP2RequestHead(HPACKHeaders([(":method", "CONNECT"), (":authority", "here:1")]))?.target == "")
    }

    @Test(arguments: [
        [("x", "a\r\nb: c")], [("x", "a\0")], [("X", "a")], [("", "a")], [("a b", "c")], [("connection", "close")],
        [("transfer-encoding", "chunked")], [("te", "gzip")], [("content-length", "-1")], [("content-length", "x")],
        [("content-length", "1"), ("content-length", "2")], [(":path", "/again")], [(":status", "200")],
        [("x", "a"), (":authority", "late")], [(":authority", "a b")]
    ])
    func `a field that could deceive another server is refused`(_ fields: [(String, String)]) {
        #expect(HTTP2RequestHead(HPACKHeaders(get + fields)) == nil)
    }

    @Test func `split cookies are joined`() {
        let head = HTTP2RequestHead(HPACKHeaders(get + [("cookie", "a=1"), ("x", "y"), ("cookie", "b=2")]))
        #expect(head?.headers["cookie"] == ["a=1; b=2"])
    }

    @Test(arguments: 0..<3) func `method, scheme and path are required`(_ missing: Int) {
        var fields = get
        fields.remove(at: missing)
        #expect(HTTP2RequestHead(HPACKHeaders(fields)) == nil)
    }
}
