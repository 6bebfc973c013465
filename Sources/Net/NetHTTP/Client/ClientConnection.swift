// The interface between the HTTP client's pool and an HTTP/1.1 or HTTP/2 connection. A connection lives on its event
// loop, and the pool keeps only handles. So a call may arrive after the connection has closed; the connection must then
// return the call to the pool, never drop it.
import NIOCore

/// The pool's handle to one connection.
package protocol ClientConnection: AnyObject, Sendable {
    /// Sends the call's request, or returns the call to the owner with `failed`. May be called from any thread.
    func execute(_ call: ClientCall)
    func close()
}

/// Receives a connection's events, on any thread. The connection retains its owner.
package protocol ClientConnectionOwner: AnyObject, Sendable {
    /// Reports that a call is done and the connection can take another.
    func released(_ connection: any ClientConnection)
    /// Reports that the connection accepts no more calls.
    func retired(_ connection: any ClientConnection)
    /// Reports how many HTTP/2 streams the peer allows.
    func updateStreamLimit(_ connection: any ClientConnection, streamsMax: Int)
    /// Returns a call that failed before its response began. `wasSent` is false if the server cannot have seen it.
    func failed(_ call: ClientCall, _ error: HTTPClientError, wasSent: Bool)
}
