// One version of a kind that a CustomResourceDefinition defines. The catalogue holds one for each version, so it is
// small: the schema is read when it is needed and kept in a cache with a size limit.

package final class CustomKind: Sendable {
    /// The paths of the numbers that the scale subresource shows.
    package struct ScalePaths: Sendable, Hashable {
        package var specReplicas: [String]
        package var statusReplicas: [String]
        package var selector: [String]?

        package init(specReplicas: [String], statusReplicas: [String], selector: [String]?) {
            self.specReplicas = specReplicas
            self.statusReplicas = statusReplicas
            self.selector = selector
        }
    }

    /// The webhook that converts objects between the versions of a definition.
    package struct Webhook: Sendable, Hashable {
        /// The webhook's `clientConfig`.
        package var client: JSON
        package var reviewVersions: [String]

        package init(client: JSON, reviewVersions: [String]) {
            self.client = client
            self.reviewVersions = reviewVersions
        }
    }

    /// Settings of this version in its definition.
    package struct Traits: Sendable {
        /// The definition's name: `widgets.example.com`.
        package var definition: String
        /// The revision at which the definition was stored.
        package var revision: Int64
        /// A value that changes whenever the definition's spec changes.
        package var edition: String
        package var version: String
        package var storageVersion: String
        /// The version of objects that were stored without one.
        package var firstStoredVersion: String
        /// The conversion webhook; nil if all versions have the same content.
        package var webhook: Webhook?
        /// Whether all versions have the same schema.
        package var hasOneSchema: Bool
        package var isTerminating = false
        package var hasStatus = false
        package var scale: ScalePaths?
        package var columns: [JSONPath?] = []
        /// The warning for clients of a deprecated version.
        package var deprecation: String?

        package init(
            definition: String, revision: Int64, edition: String, version: String, storageVersion: String,
            hasOneSchema: Bool
        ) {
            self.definition = definition
            self.revision = revision
            self.edition = edition
            self.version = version
            self.storageVersion = storageVersion
            firstStoredVersion = storageVersion
            self.hasOneSchema = hasOneSchema
        }
    }

    package let traits: Traits
    private let shelf: SchemaShelf
    private let load: @Sendable () -> JSON

    /// `load` reads the version's `openAPIV3Schema` from the stored definition.
    package init(_ traits: Traits, shelf: SchemaShelf, load: @escaping @Sendable () -> JSON) {
        self.traits = traits
        self.shelf = shelf
        self.load = load
    }

    /// The schema as its author wrote it.
    package var source: JSON { load() }

    package var schema: StructuralSchema {
        shelf.schema("\(traits.definition) \(traits.edition) \(traits.version)") { load() }
    }

    /// Whether an object that was stored at a revision has the form of this version already: it was written under the
    /// current definition, and the versions have the same schema or are converted by a webhook.
    package func isCurrent(_ revision: Int64) -> Bool {
        (traits.hasOneSchema || traits.webhook != nil) && revision > traits.revision
    }
}

extension CustomKind: Hashable {
    package static func == (left: CustomKind, right: CustomKind) -> Bool { left === right }
    package func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
}
