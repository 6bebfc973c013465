// Parses the answers to requests that `RESTClient` has no typed call for.
import API
import NIOCore
import NetHTTP

extension HTTPClientResponse {
    /// The body as a tree, whatever the status is.
    package var json: JSON { get throws(JSONError) { try JSON.parse(Array(body.readableBytesView)) } }
}
