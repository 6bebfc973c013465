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

    package let schema: SchemaTable
    /// The API versions that aggregated API servers serve.
    let remote: [RemoteVersion]
    private let version: String
    private let older: OpenAPIv2Base
    private let documents = Mutex(Documents())

    /// `version` is the server version that the documents show. `older` is the previous catalogue's OpenAPI v2 cache,
    /// which is reused if it fits.
    init(
        _ schema: SchemaTable, version: String, remote: [RemoteVersion] = [], older: OpenAPIv2Base? = nil
    ) {
        self.schema = schema
        self.remote = remote
        self.version = version
        self.older = older.flatMap { $0.fits(schema) ? $0 : nil } ?? OpenAPIv2Base(schema, version: version)
    }

    var discovery: Discovery {
        documents.withLock { documents in
            let made = documents.discovery ?? Discovery(schema.served, remote: remote)
            documents.discovery = made
            return made
        }
    }

    var openAPI: OpenAPI {
        documents.withLock { documents in
            let made =
                documents.openAPI ?? OpenAPI(schema, version: version, remote: remote, older: older)
            documents.openAPI = made
            return made
        }
    }

    func next(_ schema: SchemaTable) -> Catalogue {
        Catalogue(schema, version: version, remote: remote, older: older)
    }

    func next(remote: [RemoteVersion]) -> Catalogue {
        Catalogue(schema, version: version, remote: remote, older: older)
    }
}
