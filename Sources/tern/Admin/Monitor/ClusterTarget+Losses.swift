// Reads the cluster's objects for `tern doctor --what-if`, from which the module WhatIf concludes what the death of each
// machine would do.
import API
import APIClient
import Health
import Objects
import Operations
import WhatIf

extension ClusterTarget {
    private static let objectsPerPage: Int = 500

    func losses() async throws -> [MachineLoss] {
        let connection = try await connect()
        let picture = try await Self.picture(connection.client)
        let survey =
            hasKeys ? try await connection.survey(identity: try identity()) : try await connection.relayedSurvey()
        return picture.losses(among: survey.quorum)
    }

    static func picture(_ client: RESTClient) async throws -> ClusterPicture {
        var picture: ClusterPicture = ClusterPicture()
        for resource in ClusterPicture.resources {
            var options: ListOptions = ListOptions(limit: objectsPerPage)
            repeat {
                let page: ObjectList = try await client.list(resource, namespace: nil, options)
                for object in page.items { try picture.add(object, of: resource) }
                options.continueToken = page.continueToken
            } while !options.continueToken.isEmpty
        }
        return picture
    }
}
