// The protocol that built-in admission plugins implement.
import API
import Objects

/// One admission plugin. Every method does nothing by default.
package protocol AdmissionPlugin: Sendable {
    /// The mutating phase: may change the write or reject it.
    func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError)
    /// The validating phase: may only reject the write.
    func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError)
    /// The warnings for the client about a write that is admitted.
    func warnings(_ write: WriteRequest, reader: any ObjectReader) -> [String]
}

extension AdmissionPlugin {
    package func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError) {}
    package func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {}
    package func warnings(_ write: WriteRequest, reader: any ObjectReader) -> [String] { [] }
}
