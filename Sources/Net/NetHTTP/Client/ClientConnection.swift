// The interface between the HTTP client's pool and an HTTP/1.1 or HTTP/2 connection. A connection lives on its event
// loop, and the pool keeps only handles. So a call may arrive after the connection has closed; the connection must then
// return the call to the pool, never drop it.
import NIOCore

/// A pooled connection as the pool sees it.
package protocol ClientConnection: AnyObject, Sendable {
    /// Sends the call's request, or returns the call to the owner with `failed`. May be called from any thread.
    func execute(_ call: ClientCall)
    func close()
}

/// Receives a connection's events, on any thread. The connection retains its owner.
package protocol ClientConnectionOwner: AnyObject, Sendable {
    /// One call is done and the connection can take another.
    func released(_ connection: any ClientConnection)
    /// The connection takes no more calls.
    func retired(_ connection: any ClientConnection)
    /// Reports how many HTTP/2 streams the peer allows.
    func learned(_ connection: any ClientConnection, streamsMax: Int)
    /// The call could not be completed before its response began.
    func failed(_ call: ClientCall, _ error: HTTPClientError, wasSent: Bool)
}
