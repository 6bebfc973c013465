// The parsed `clientConfig` of an admission or conversion webhook.
import API
import NetPKI

/// Where a webhook is reached, by Service or by URL, and which CAs are trusted for it.
package struct WebhookClientConfig: Sendable, Hashable {
    package struct Service: Sendable, Hashable {
        package var namespace: String
        package var name: String
        package var port: Int
        package var path: String

        /// The name that the server's certificate must have.
        package var host: String { "\(name).\(namespace).svc" }
    }

    package var service: Service?
    /// The webhook's URL; "" if the webhook is reached through `service`.
    package var url: String
    /// The `caBundle` as PEM. It is nil if there is none, which selects the system's trust store. It is "" if the
    /// bundle is not valid base64, so that no server is trusted.
    package var authorities: String?

    package init(_ client: JSON?) {
        if let reference = client?["service"], !reference.isNull {
            service = Service(
                namespace: reference["namespace"]?.string ?? "", name: reference["name"]?.string ?? "",
                port: reference["port"]?.int.flatMap { Int(exactly: $0) } ?? 443, path: reference["path"]?.string ?? "")
        }
        url = client?["url"]?.string ?? ""
        let bundle = client?["caBundle"]?.string ?? ""
        authorities = bundle.isEmpty ? nil : Base64.bytes(bundle).map { String(decoding: $0, as: UTF8.self) } ?? ""
    }

    /// The reason why the CAs cannot be used; nil if they can, or if there are none.
    package var problem: String? { authorities.flatMap { CABundleValidation.problem($0) } }
}
