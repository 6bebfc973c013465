// The CEL library for URLs: `url('https://example.com/a').getHost()`.

enum URLLibrary {
    private static let type = CELType.object("kubernetes.URL")

    private static func url(_ value: CELValue) throws(CELFailure) -> URLReference {
        guard case .url(let url) = value else { throw .noSuchOverload }
        return url
    }

    private static func part(
        _ function: String, _ id: String, _ read: @escaping @Sendable (URLReference) -> String
    ) -> Overload {
        .member(function, id, [type], .string, .one { _, value in .string(read(try url(value))) })
    }

    static let overloads: [Overload] = [
        Overload(
            "url", "string_to_url", [.string], type, price: .text(times: 1, keepsSize: true),
            .one { _, value in
                do throws(CELFailure) {
                    return .url(try URLReference(try TextLibrary.string(value)))
                } catch {
                    throw CELFailure("URL parse error during conversion from string: \(error.message)")
                }
            }),
        Overload(
            "isURL", "is_url_string", [.string], .bool,
            .one { _, value in
                let text = try TextLibrary.string(value)
                do { _ = try URLReference(text) } catch { return .bool(false) }
                return .bool(true)
            }),
        part("getScheme", "url_get_scheme", \.scheme),
        part("getHost", "url_get_host", \.host),
        part("getHostname", "url_get_hostname", \.hostName),
        part("getPort", "url_get_port") { $0.port ?? "" },
        part("getEscapedPath", "url_get_escaped_path", \.path),
        .member(
            "getQuery", "url_get_query", [type], .map(.string, .list(.string)),
            .one { _, value in
                var entries = CELEntries()
                for parameter in try url(value).parameters {
                    try entries.set(.string(parameter.name), .list(.values(parameter.values.map(CELValue.string))))
                }
                return .map(.entries(entries))
            })
    ]
}
