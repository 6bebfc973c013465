// The catalogue: an immutable snapshot of all served kinds, built-in and custom, with their discovery and OpenAPI
// documents. `LiveCatalogue` replaces it as a whole, and a request keeps the one that it started with. Documents are
// built on first use.
import API
import Synchronization

package final class Catalogue: Sendable {
    private struct Documents {
        var discovery: Discovery?
        var openAPI: OpenAPI?
    }

    /// The resources that this master serves itself, with their type definitions.
    package let schema: SchemaTable
    /// The API versions that aggregated API servers serve.
    let remote: [RemoteVersion]
    private let version: String
    private let v2Base: OpenAPIv2Base
    private let documents = Mutex(Documents())

    /// `version` is the server version that the documents show. `v2Base` is the previous catalogue's OpenAPI v2 cache,
    /// which is reused if the built-in resources are the same.
    init(
        _ schema: SchemaTable, version: String, remote: [RemoteVersion] = [], v2Base: OpenAPIv2Base? = nil
    ) {
        self.schema = schema
        self.remote = remote
        self.version = version
        self.v2Base = v2Base.flatMap { $0.isValid(for: schema) ? $0 : nil } ?? OpenAPIv2Base(schema, version: version)
    }

    var discovery: Discovery {
        documents.withLock { documents in
            let document = documents.discovery ?? Discovery(schema.served, remote: remote)
            documents.discovery = document
            return document
        }
    }

    var openAPI: OpenAPI {
        documents.withLock { documents in
            let document =
                documents.openAPI ?? OpenAPI(schema, version: version, remote: remote, v2Base: v2Base)
            documents.openAPI = document
            return document
        }
    }

    func replacing(_ schema: SchemaTable) -> Catalogue {
        Catalogue(schema, version: version, remote: remote, v2Base: v2Base)
    }

    func replacing(remote: [RemoteVersion]) -> Catalogue {
        Catalogue(schema, version: version, remote: remote, v2Base: v2Base)
    }
}
