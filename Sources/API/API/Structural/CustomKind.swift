// One version of a kind that a CustomResourceDefinition (CRD) defines. The catalogue of served kinds holds one of these
// for each version, so it is kept small: the schema is parsed on demand and held in a cache with a size limit.

package final class CustomKind: Sendable {
    /// The field paths behind the `scale` subresource: `specReplicasPath`, `statusReplicasPath` and
    /// `labelSelectorPath`.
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
        /// The webhook's `conversionReviewVersions`.
        package var reviewVersions: [String]

        package init(client: JSON, reviewVersions: [String]) {
            self.client = client
            self.reviewVersions = reviewVersions
        }
    }

    /// The settings that the CRD gives this version.
    package struct Traits: Sendable {
        /// The definition's name: `widgets.example.com`.
        package var definition: String
        /// The revision at which the definition was stored.
        package var revision: Int64
        /// The definition's uid and generation: a cache key that changes whenever its spec changes.
        package var edition: String
        package var version: String
        package var storageVersion: String
        /// The version of objects that were stored without one.
        package var firstStoredVersion: String
        /// The conversion webhook; nil for the strategy `None`.
        package var webhook: Webhook?
        /// Whether all versions have the same schema.
        package var hasOneSchema: Bool
        /// Whether the CRD is being deleted.
        package var isTerminating = false
        /// Whether this version has the `status` subresource.
        package var hasStatus = false
        package var scale: ScalePaths?
        /// The paths of the printer columns after the name; nil for a path that could not be parsed.
        package var columns: [JSONPath?] = []
        /// The warning for clients of a deprecated version.
        package var deprecation: String?
        /// The CRD's `names.listKind`.
        package var listKind: String?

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
    private let schemaCache: SchemaCache
    private let loadSchema: @Sendable (_ version: String) -> JSON

    /// `loadSchema` reads a version's `openAPIV3Schema` from the stored definition.
    package init(_ traits: Traits, schemaCache: SchemaCache, load loadSchema: @escaping @Sendable (String) -> JSON) {
        self.traits = traits
        self.schemaCache = schemaCache
        self.loadSchema = loadSchema
    }

    /// The `openAPIV3Schema` as it is written in the CRD.
    package var source: JSON { loadSchema(traits.version) }

    /// The parsed form of `source`.
    package var schema: StructuralSchema { schema(of: traits.version) }

    func schema(of version: String) -> StructuralSchema {
        schemaCache.schema("\(traits.definition) \(traits.edition) \(version)") { loadSchema(version) }
    }

    /// Whether an object that was stored at this revision needs no pruning or defaulting when it is read. That holds if
    /// it was written after the last change of the CRD, and all versions have the same schema or a webhook converts
    /// them.
    package func isCurrent(_ revision: Int64) -> Bool {
        (traits.hasOneSchema || traits.webhook != nil) && revision > traits.revision
    }
}

extension CustomKind: Hashable {
    package static func == (left: CustomKind, right: CustomKind) -> Bool { left === right }
    package func hash(into hasher: inout Hasher) { hasher.combine(ObjectIdentifier(self)) }
}
