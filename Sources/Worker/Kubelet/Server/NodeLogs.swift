// Serves the node's log files at `/logs/`, for `kubectl get --raw /api/v1/nodes/NAME/proxy/logs/`. A directory is
// returned as a page of links. A request cannot reach a file outside the log directory, not even through a symbolic
// link that a pod has put there.
import API
import Glibc
import NIOCore
import NetHTTP
import System

package struct NodeLogs: Sendable {
    private static let blockBytes = 64 << 10
    private let directory: String

    package init(_ directory: String) { self.directory = directory }

    package func serve(_ request: HTTPRequest, _ response: HTTPResponseWriter) async {
        guard request.query("query") == nil else {
            let advice = "read a file as /logs/NAME, or run 'journalctl -u tern-worker' on the node"
            return response.plain(501, "queries of the node's logs are not supported: \(advice)\n")
        }
        let parts = request.path.split(byte: "/").dropFirst().map(String.init)
        guard !parts.contains(".."), !parts.contains("."), !request.path.utf8.contains(0) else {
            return response.plain(400, "invalid path\n")
        }
        let path = parts.joined(separator: "/")
        do throws(FileError) {
            // A `TenantDirectory` confines every path, including the targets of links, to the directory.
            let logs = try TenantDirectory(directory)
            let entry = try logs.open(path)
            guard entry.status?.isDirectory == true else { return await sendFile(try entry.openForReading(), response) }
            guard request.path.hasSuffix("/") else {
                let folder = (parts.last ?? "logs") + "/"
                return response.send(status: 301, headers: [("location", folder)], body: ByteBuffer())
            }
            try sendListing(logs.directory(path), response)
        } catch {
            // EINVAL, EXDEV, ELOOP: a pipe, a device, or a link that leads out of the log folder.
            switch error.code {
            case ENOENT, ENOTDIR: response.plain(404, "404 page not found\n")
            case EINVAL, EXDEV, ELOOP: response.plain(403, "not a regular file in the log directory\n")
            default: response.plain(500, "\(error)\n")
            }
        }
    }

    private func sendListing(_ folder: TenantDirectory, _ response: HTTPResponseWriter) throws(FileError) {
        let names = try folder.names().map { folder.status($0)?.isDirectory == true ? $0 + "/" : $0 }
        let links = names.map { "<a href=\"\(percentEncode($0, keeping: "/"))\">\(Self.escaped($0))</a>\n" }
        let page = "<!doctype html>\n<meta name=\"viewport\" content=\"width=device-width\">\n<pre>\n"
        response.text(200, page + links.joined() + "</pre>\n", contentType: "text/html; charset=utf-8")
    }

    private static func escaped(_ text: String) -> String {
        text.unicodeScalars.map { ["&": "&amp;", "<": "&lt;", ">": "&gt;", "\"": "&#34;"][$0] ?? String($0) }.joined()
    }

    /// Streams the file up to its current end, and waits while the client does not read.
    private func sendFile(_ file: OpenFile, _ response: HTTPResponseWriter) async {
        response.sendHead(status: 200, headers: [("content-type", "text/plain; charset=utf-8")])
        while !response.isFinished {
            var block = ByteBuffer()
            var count = 0
            block.writeWithUnsafeMutableBytes(minimumWritableBytes: Self.blockBytes) {
                count = read(file.descriptor, $0.baseAddress, Self.blockBytes)
                return max(0, count)
            }
            // Reset the stream on a read error. The status has already been sent, so nothing else can signal the
            // failure.
            if count < 0 { return response.reset() }
            if count == 0 { break }
            response.write(block)
            if !response.isWritable {
                await withCheckedContinuation { continuation in response.onWritable { continuation.resume() } }
            }
        }
        response.end()
    }
}
