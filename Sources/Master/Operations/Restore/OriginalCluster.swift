// What a restored copy knows about the cluster that it was copied from. The record is a key of the store outside the
// API, and exists until the operator declares the original gone. No I/O.
import API

package struct OriginalCluster: Hashable, Sendable {
    package static let key: String = "/tern/restore/original"
    /// While this key exists too, `WebhookClient` calls no webhook by URL. A copy that an earlier release made lacks it,
    /// so an upgrade does not stop its webhooks.
    package static let noWebhooksKey: String = "/tern/restore/no-webhooks"

    /// Where the original answers while it runs, each as `host:port`.
    package var addresses: [String]
    /// The names by which clients reach the original. The copy must not use its endpoint and its shared address.
    package var names: ControlPlaneNames
    /// The folder of the original's offsite backups; empty if it makes none.
    package var offsiteFolder: String

    package init(addresses: [String], names: ControlPlaneNames, offsiteFolder: String) {
        (self.addresses, self.names, self.offsiteFolder) = (addresses, names, offsiteFolder)
    }

    package init(_ tree: JSON) {
        addresses = tree["addresses"]?.elements.compactMap(\.string) ?? []
        names = ControlPlaneNames(tree["names"] ?? [:])
        offsiteFolder = tree["offsiteFolder"]?.string ?? ""
    }

    package var tree: JSON {
        [
            "addresses": .array(addresses.map { .string($0) }), "names": names.configMap,
            "offsiteFolder": .string(offsiteFolder)
        ]
    }

    /// The names of a copy that takes the original's place. Those that the copy has been given meanwhile stay.
    package func inheritedNames(_ own: ControlPlaneNames, port: String) throws -> ControlPlaneNames {
        var result: ControlPlaneNames = own
        if own.endpoint == nil, let endpoint = names.endpoint { try result.use(endpoint: endpoint) }
        if own.sharedAddress == nil, let address = names.sharedAddress {
            try result.use(sharedAddress: address.description, port: port)
        }
        return result
    }
}
