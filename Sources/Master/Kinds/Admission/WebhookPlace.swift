// A webhook's `clientConfig`: its URL or Service, and its CA bundle.
import API
import NetPKI

/// A `clientConfig`.
package struct WebhookPlace: Sendable, Hashable {
    package struct Service: Sendable, Hashable {
        package var namespace: String
        package var name: String
        package var port: Int
        package var path: String

        /// The name that the server's certificate must have.
        package var host: String { "\(name).\(namespace).svc" }
    }

    package var service: Service?
    package var url: String
    /// The trusted CAs in PEM; nil for the system's trust store.
    package var authorities: String?

    package init(_ client: JSON?) {
        if let given = client?["service"], !given.isNull {
            service = Service(
                namespace: given["namespace"]?.string ?? "", name: given["name"]?.string ?? "",
                port: given["port"]?.int.flatMap { Int(exactly: $0) } ?? 443, path: given["path"]?.string ?? "")
        }
        url = client?["url"]?.string ?? ""
        let bundle = client?["caBundle"]?.string ?? ""
        authorities = bundle.isEmpty ? nil : Base64.bytes(bundle).map { String(decoding: $0, as: UTF8.self) } ?? ""
    }

    /// The reason why the CAs cannot be used; nil if they can, or if there are none.
    package var problem: String? { authorities.flatMap { AuthorityText.problem($0) } }
}
