// The CEL library for URLs: `url('https://example.com/a').getHost()`.
//
// An overload lists the function's name, cel-go's overload ID, the parameter types, the result type and the body.
// `.member` makes a method, whose first parameter is the receiver. A body's first parameter is the `Frame`, the state
// of the evaluation; the call's arguments follow. `StringLibrary.string` unwraps a string value.

enum URLLibrary {
    private static let type = CELType.object("kubernetes.URL")

    private static func url(_ value: CELValue) throws(CELFailure) -> URLReference {
        guard case .url(let url) = value else { throw .noSuchOverload }
        return url
    }

    private static func stringAccessor(
        _ function: String, _ id: String, _ read: @escaping @Sendable (URLReference) -> String
    ) -> Overload {
        .member(function, id, [type], .string, .unary { _, value in .string(read(try url(value))) })
    }

    static let overloads: [Overload] = [
        Overload(
            "url", "string_to_url", [.string], type, costFormula: .stringScan(passes: 1, keepsSize: true),
            .unary { _, value in
                do throws(CELFailure) {
                    return .url(try URLReference(try StringLibrary.string(value)))
                } catch {
                    throw CELFailure("URL parse error during conversion from string: \(error.message)")
                }
            }),
        Overload(
            "isURL", "is_url_string", [.string], .bool,
            .unary { _, value in
                let text = try StringLibrary.string(value)
                do { _ = try URLReference(text) } catch { return .bool(false) }
                return .bool(true)
            }),
        stringAccessor("getScheme", "url_get_scheme", \.scheme),
        stringAccessor("getHost", "url_get_host", \.host),
        stringAccessor("getHostname", "url_get_hostname", \.hostName),
        stringAccessor("getPort", "url_get_port") { $0.port ?? "" },
        stringAccessor("getEscapedPath", "url_get_escaped_path", \.path),
        .member(
            "getQuery", "url_get_query", [type], .map(.string, .list(.string)),
            .unary { _, value in
                var entries = CELEntries()
                for parameter in try url(value).parameters {
                    try entries.set(.string(parameter.name), .list(.values(parameter.values.map(CELValue.string))))
                }
                return .map(.entries(entries))
            })
    ]
}
