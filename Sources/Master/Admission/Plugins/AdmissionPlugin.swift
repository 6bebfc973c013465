// The protocol that built-in admission plugins implement.
import API
import Objects

/// One admission plugin. Every method does nothing by default.
package protocol AdmissionPlugin: Sendable {
    func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError)
    func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError)
    func warnings(_ write: WriteRequest, reader: any ObjectReader) -> [String]
}

extension AdmissionPlugin {
    package func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError) {}
    package func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {}
    package func warnings(_ write: WriteRequest, reader: any ObjectReader) -> [String] { [] }
}
