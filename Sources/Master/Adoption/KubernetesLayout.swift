// How kube-apiserver lays out objects in etcd: its keys, its encodings and its encryption. No I/O.
import API
import KVCore
import Objects

enum KubernetesLayout {
    static let root: String = "/registry/"
    private static let renamed: [String: String] = [
        "replicationcontrollers": "controllers", "endpoints": "services/endpoints", "nodes": "minions",
        "services": "services/specs", "ingresses": "ingress"
    ]
    private static let groupsInKeys: Set<String> = ["apiextensions.k8s.io", "apiregistration.k8s.io"]

    /// The built-in resources that have stored objects, each in the version that Tern stores.
    static let resources: [ResourceSchema] = {
        var seen: Set<GroupVersionResource> = []
        return SchemaTable.standard.served.filter {
            $0.verbs.contains("watch") && seen.insert($0.resource.stored).inserted
        }
    }()

    /// The beginning of the keys of a built-in resource.
    static func prefix(_ resource: GroupVersionResource) -> String {
        let group: String = groupsInKeys.contains(resource.group) ? "\(resource.group)/" : ""
        return "\(root)\(group)\(renamed[resource.resource] ?? resource.resource)/"
    }

    /// Splits the key of a custom resource, which is the same in both layouts; nil for a group without a dot.
    static func customResource(_ key: String) -> (group: String, plural: String)? {
        let parts: [Substring] = key.dropFirst(root.count).split(byte: "/", maxSplits: 2)
        guard key.hasPrefix(bytes: root), parts.count == 3, parts[0].contains(byte: ".") else { return nil }
        return (String(parts[0]), String(parts[1]))
    }

    /// Decodes the value of a built-in object, and gives it the defaults with which it is served.
    static func object(_ value: [UInt8], _ resource: ResourceSchema) throws -> JSON {
        let table: SchemaTable = .standard
        var (tree, version): (JSON, String) = try decoded(value)
        if version == LegacyDefinition.apiVersion { tree = LegacyDefinition.converted(tree) }
        if OldVersions.likeV1.contains(version) { OldVersions.upgrade(&tree) }
        version = OldVersions.served(tree.apiVersion)
        tree["apiVersion"] = .string(version)
        let kind: GroupVersionKind = GroupVersionKind(apiVersion: version, kind: tree.kind)
        guard table.resource(kind: kind)?.resource.stored == resource.resource.stored else {
            throw OldVersions.unreadable(version, resource.plural)
        }
        let checked: CheckedObject = try table.check(tree, as: kind)
        guard checked.unknownPaths.isEmpty else {
            throw AdoptionError("Tern has no field \(checked.unknownPaths.joined(separator: ", "))")
        }
        var object: JSON = checked.object
        table.applyDefaults(&object, as: kind)
        return object
    }

    /// The object, and the version in which it was stored.
    private static func decoded(_ value: [UInt8]) throws -> (JSON, String) {
        guard value.starts(with: SchemaTable.protobufMagic) else {
            let tree: JSON = try JSON.parse(value)
            return (tree, tree.apiVersion)
        }
        var reader: ProtobufReader = ProtobufReader(value.dropFirst(SchemaTable.protobufMagic.count))
        guard try reader.next(), reader.field == 1 else { throw AdoptionError("it names no kind") }
        let (version, kind): (String, String) = try reader.stringPair()
        do { return (try SchemaTable.standard.decodeProtobuf(try relabelled(value)), version) } catch {
            if version.hasSuffix("v1") { throw error }
            throw OldVersions.unreadable(version, kind)
        }
    }

    /// The protobuf value in the version that is served.
    private static func relabelled(_ value: [UInt8]) throws -> [UInt8] {
        var reader: ProtobufReader = ProtobufReader(value.dropFirst(SchemaTable.protobufMagic.count))
        guard try reader.next(), reader.field == 1 else { return value }
        let type: (key: String, value: String) = try reader.stringPair()
        guard OldVersions.likeV1.contains(type.key), try reader.next(), reader.field == ProtobufEnvelope.bodyField
        else {
            return value
        }
        let body: [UInt8] = try OldFields.renumbered(try reader.byteArray(), kind: type.value)
        return ProtobufEnvelope.head(apiVersion: OldVersions.served(type.key), kind: type.value)
            + ProtobufEnvelope.bodyHead(bytes: body.count) + body
    }
}

/// The keys of an EncryptionConfiguration, used as kube-apiserver uses them. Tern binds every value to its storage key,
/// and kube-apiserver only those of AES-GCM, so neither reads the other's values.
package struct KubernetesKeys: Sendable {
    /// The same keys, as a master uses them; nil without a configuration.
    package let ring: KeyRing?
    private let keys: [NamedKey]

    /// Nil stands for a cluster without encryption. Throws for a KMS plugin.
    package init(_ configuration: EncryptionConfiguration?) throws(AdoptionError) {
        var keys: [NamedKey] = []
        for provider in (configuration?.entries ?? []).flatMap(\.providers) {
            switch provider {
            case .keys(let named): keys += named
            case .plugin(let plugin): throw AdoptionError("values of the KMS plugin \(plugin.name) cannot be converted")
            case .identity: break
            }
        }
        self.keys = keys
        ring = configuration.map { KeyRing($0) }
    }

    func open(_ record: KeyValue) throws -> [UInt8] {
        guard record.isEncrypted else { return record.value }
        var problem: any Error = AdoptionError("the key \(KeyRing.name(of: record.value)) is not configured")
        for key in keys where record.value.starts(with: key.prefix) {
            do {
                return try key.cipher.decrypt(record.value.dropFirst(key.prefix.count), context: record.key.bytes)
            } catch { problem = error }
        }
        throw problem
    }

    /// Encrypts for etcd's `key` if the configuration names the resource of Tern's key `ternKey`.
    func sealed(_ value: [UInt8], at key: Key, ternKey: Key) throws -> [UInt8] {
        guard let writer = ring?.writer(for: ternKey) as? NamedKey else { return value }
        return writer.prefix + (try writer.cipher.encrypt(value, context: key.bytes))
    }
}
