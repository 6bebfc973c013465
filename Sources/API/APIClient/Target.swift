// Builds the URL paths and queries of API requests, with percent-encoding. No I/O.
import API
import NetHTTP

enum Target {
    /// The path of a collection, or with `name` that of an object. A nil `namespace` means a cluster-scoped resource or
    /// all namespaces.
    static func path(
        _ resource: GroupVersionResource, _ namespace: String?, _ name: String? = nil, _ subresource: String? = nil
    ) -> String {
        // In the custom and external metrics APIs, a metric's name takes the position of a resource or subresource, and
        // may contain any character except `/`.
        let encoded = GroupVersionResource(resource.group, resource.version, percentEncode(resource.resource))
        return encoded.path(
            namespace: namespace.map { percentEncode($0) }, name: name.map { percentEncode($0, keeping: ":*") },
            subresource: subresource.map { percentEncode($0, keeping: ":/") })
    }

    static func query(_ parameters: [String: String]) -> String {
        query(ListOptions(), parameters.sorted { $0.key < $1.key }.map { ($0.key, $0.value) })
    }

    /// The query with its leading `?`; empty if there are no parameters.
    static func query(_ options: ListOptions, _ extraParameters: [(String, String)] = []) -> String {
        var pairs = extraParameters
        if !options.labelSelector.isEmpty { pairs.append(("labelSelector", options.labelSelector)) }
        if !options.fieldSelector.isEmpty { pairs.append(("fieldSelector", options.fieldSelector)) }
        if !options.resourceVersion.isEmpty { pairs.append(("resourceVersion", options.resourceVersion)) }
        if options.limit > 0 { pairs.append(("limit", "\(options.limit)")) }
        if !options.continueToken.isEmpty { pairs.append(("continue", options.continueToken)) }
        if pairs.isEmpty { return "" }
        return "?" + pairs.map { name, value in "\(name)=\(percentEncode(value))" }.joined(separator: "&")
    }
}
