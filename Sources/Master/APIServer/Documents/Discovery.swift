// API discovery in its three forms: aggregated discovery (`/api`, `/apis`), the legacy group and resource lists, and
// the path list at `/`. The responses are encoded once per catalogue of served kinds. Routing reads the same table, so
// the two always agree.
import System
import API
import Crypto
import NIOCore
import Objects

package struct Discovery: Sendable {
    struct Group: Sendable {
        var name: String
        /// The group's versions in order of preference.
        var versions: [String]
    }

    /// Resources by group and version, in the order of their plurals.
    private typealias Index = [String: [String: [ResourceSchema]]]

    let groups: [Group]
    let groupsByName: [String: Group]
    private let index: Index
    /// The encoded documents of aggregated discovery, by path and version, such as `/apis v2`.
    private let aggregated: [String: ByteBuffer]
    let etag: String

    /// `served` are this master's own resources, and `remote` the versions of aggregated API servers.
    init(_ served: [ResourceSchema], remote: [RemoteVersion] = []) {
        let index: Index = Dictionary(grouping: served, by: \.group).mapValues { schemas in
            Dictionary(grouping: schemas.sorted { $0.plural < $1.plural }, by: \.version)
        }
        self.index = index
        groups = Self.ordered(Self.groups(served), served, remote)
        groupsByName = Dictionary(groups.map { ($0.name, $0) }, uniquingKeysWith: { first, _ in first })
        let coreGroups = groups.filter { $0.name.isEmpty }
        let namedGroups = groups.filter { !$0.name.isEmpty }
        var documents: [String: ByteBuffer] = [:]
        for version in ["v2", "v2beta1"] {
            documents["/api \(version)"] = Wire.buffer(Self.document(coreGroups, index, [], version))
            documents["/apis \(version)"] = Wire.buffer(Self.document(namedGroups, index, remote, version))
        }
        aggregated = documents
        etag = "\"\(Fingerprint.text(documents.keys.sorted().compactMap { documents[$0] }))\""
    }

    private static func groups(_ served: [ResourceSchema]) -> [Group] {
        var (groups, positions): ([Group], [String: Int]) = ([], [:])
        for resource in served {
            if let i = positions[resource.group] {
                if !groups[i].versions.contains(resource.version) { groups[i].versions.append(resource.version) }
            } else {
                positions[resource.group] = groups.count
                groups.append(Group(name: resource.group, versions: [resource.version]))
            }
        }
        for i in groups.indices { groups[i].versions.sort { VersionOrder.rank($0) > VersionOrder.rank($1) } }
        return groups
    }

    func resources(_ group: String, _ version: String) -> [ResourceSchema] { index[group]?[version] ?? [] }

    /// The aggregated document of `/api` or `/apis`.
    /// `version` is that of the discovery format, `v2` or `v2beta1`; nil is returned for any other.
    func document(_ root: String, _ version: String) -> ByteBuffer? { aggregated["\(root) \(version)"] }
}

/// Aggregated discovery.
extension Discovery {
    private static func document(
        _ groups: [Group], _ index: Index, _ remote: [RemoteVersion], _ version: String
    ) -> JSON {
        let items = groups.map { group -> JSON in
            let versions = group.versions.map { version -> JSON in
                if let remoteVersion = remote.first(where: { $0.group == group.name && $0.version == version }) {
                    return Self.versionEntry(remoteVersion)
                }
                let schemas = index[group.name]?[version] ?? []
                return [
                    "version": .string(version), "resources": .array(schemas.map(resourceEntry)), "freshness": "Current"
                ]
            }
            let metadata: JSON =
                group.name.isEmpty
                ? ["creationTimestamp": nil] : ["name": .string(group.name), "creationTimestamp": nil]
            return ["metadata": metadata, "versions": .array(versions)]
        }
        return [
            "kind": "APIGroupDiscoveryList", "apiVersion": .string("apidiscovery.k8s.io/\(version)"), "metadata": [:],
            "items": .array(items)
        ]
    }

    private static func resourceEntry(_ schema: ResourceSchema) -> JSON {
        var json: JSON = [
            "resource": .string(schema.plural), "responseKind": kind(schema.kind),
            "scope": schema.isNamespaced ? "Namespaced" : "Cluster",
            "singularResource": .string(schema.singular), "verbs": strings(schema.verbs)
        ]
        if !schema.shortNames.isEmpty { json["shortNames"] = strings(schema.shortNames) }
        if !schema.categories.isEmpty { json["categories"] = strings(schema.categories) }
        if !schema.subresources.isEmpty {
            json["subresources"] = .array(
                schema.subresources.map { subresource in
                    [
                        "subresource": .string(subresource.name), "responseKind": kind(subresource.kind),
                        "verbs": strings(subresource.verbs)
                    ]
                })
        }
        return json
    }

    private static func kind(_ kind: GroupVersionKind) -> JSON {
        ["group": .string(kind.group), "version": .string(kind.version), "kind": .string(kind.kind)]
    }

    private static func strings(_ values: [String]) -> JSON { .array(values.map { .string($0) }) }
}

/// Legacy lists.
extension Discovery {
    func groupList() -> JSON {
        [
            "kind": "APIGroupList", "apiVersion": "v1",
            "groups": .array(groups.filter { !$0.name.isEmpty }.map(Self.groupEntry))
        ]
    }

    func group(_ name: String) -> JSON? {
        guard let group = groupsByName[name], !name.isEmpty else { return nil }
        var json = Self.groupEntry(group)
        json["kind"] = "APIGroup"
        json["apiVersion"] = "v1"
        return json
    }

    private static func groupEntry(_ group: Group) -> JSON {
        let versions = group.versions.map { version -> JSON in
            ["groupVersion": .string("\(group.name)/\(version)"), "version": .string(version)]
        }
        return ["name": .string(group.name), "versions": .array(versions), "preferredVersion": versions.first ?? nil]
    }

    /// The APIResourceList of a group version; nil if the group has no such version.
    func resourceList(_ group: String, _ version: String) -> JSON? {
        let schemas = resources(group, version)
        if schemas.isEmpty { return nil }
        var entries: [JSON] = []
        for schema in schemas {
            entries.append(Self.legacyEntry(schema))
            for subresource in schema.subresources { entries.append(Self.legacyEntry(schema, subresource)) }
        }
        var json: JSON = ["kind": "APIResourceList"]
        if !group.isEmpty { json["apiVersion"] = "v1" }
        json["groupVersion"] = .string(group.isEmpty ? version : "\(group)/\(version)")
        json["resources"] = .array(entries)
        return json
    }

    private static func legacyEntry(_ schema: ResourceSchema) -> JSON {
        var json: JSON = [
            "name": .string(schema.plural), "singularName": .string(schema.singular),
            "namespaced": .bool(schema.isNamespaced),
            "kind": .string(schema.kind.kind), "verbs": strings(schema.verbs)
        ]
        if !schema.shortNames.isEmpty { json["shortNames"] = strings(schema.shortNames) }
        if !schema.categories.isEmpty { json["categories"] = strings(schema.categories) }
        if schema.verbs.contains("watch") { json["storageVersionHash"] = .string(storageVersionHash(schema)) }
        return json
    }

    /// Computes `storageVersionHash`, which changes when the version in which objects are stored changes.
    private static func storageVersionHash(_ schema: ResourceSchema) -> String {
        let version = schema.custom?.traits.storageVersion ?? schema.version
        let text = "\(schema.resource.stored.group)/\(version)/\(schema.kind.kind)"
        return Base64.encode(Array(SHA256.hash(data: Array(text.utf8)).prefix(8)))
    }

    private static func legacyEntry(_ schema: ResourceSchema, _ subresource: SubresourceSchema) -> JSON {
        var json: JSON = [
            "name": .string("\(schema.plural)/\(subresource.name)"), "singularName": "",
            "namespaced": .bool(schema.isNamespaced)
        ]
        if subresource.kind.group != schema.group || subresource.kind.version != schema.version {
            if !subresource.kind.group.isEmpty { json["group"] = .string(subresource.kind.group) }
            json["version"] = .string(subresource.kind.version)
        }
        json["kind"] = .string(subresource.kind.kind)
        json["verbs"] = strings(subresource.verbs)
        return json
    }

    /// The paths of `/`.
    func paths() -> JSON {
        var paths = [
            "/.well-known/openid-configuration", "/api", "/apis", "/healthz", "/livez", "/metrics",
            "/metrics/slis", "/openapi/v2", "/openapi/v3", "/openid/v1/jwks", "/readyz", "/version"
        ]
        for group in groups {
            if !group.name.isEmpty { paths.append("/apis/\(group.name)") }
            paths += group.versions.map { group.name.isEmpty ? "/api/\($0)" : "/apis/\(group.name)/\($0)" }
        }
        return ["paths": Self.strings(paths.sorted())]
    }
}

/// A hash of bytes, for ETags and `?hash=`.
enum Fingerprint {
    static func text(_ buffers: [ByteBuffer]) -> String {
        // Two independent 64-bit hashes: FNV-1a, and one that multiplies by the golden ratio. Neither is cryptographic.
        var fnvHash: UInt64 = FNV.empty
        var multiplicativeHash: UInt64 = 0x8422_2325_cbf2_9ce4
        for buffer in buffers {
            fnvHash = FNV.hash(buffer.readableBytesView, after: fnvHash)
            for byte in buffer.readableBytesView {
                multiplicativeHash = (multiplicativeHash &+ UInt64(byte)) &* 0x9e37_79b9_7f4a_7c15
            }
        }
        return (String(fnvHash, radix: 16) + String(multiplicativeHash, radix: 16)).uppercased()
    }
}
