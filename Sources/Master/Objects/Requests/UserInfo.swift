// The user of a request and what the request asks for, in the terms of RBAC, admission and audit.
import API

/// The user who sends a request.
package struct UserInfo: Sendable, Hashable {
    package var name: String
    package var uid: String
    package var groups: [String]
    package var extra: [String: [String]]

    package init(name: String, uid: String = "", groups: [String] = [], extra: [String: [String]] = [:]) {
        self.name = name
        self.uid = uid
        self.groups = groups
        self.extra = extra
    }

    package static let anonymous = UserInfo(name: "system:anonymous", groups: ["system:unauthenticated"])
    /// The identity with which the master calls its own API, for its controllers and for bootstrapping.
    package static let loopback = UserInfo(name: "system:apiserver", groups: ["system:masters", "system:authenticated"])
}

extension UserInfo {
    /// The user in the form of reviews and audit events.
    package var tree: JSON {
        var json: JSON = ["username": .string(name)]
        if !uid.isEmpty { json["uid"] = .string(uid) }
        if !groups.isEmpty { json["groups"] = .array(groups.map { .string($0) }) }
        for (key, values) in extra.sorted(by: { $0.key < $1.key }) {
            json["extra", key] = .array(values.map { .string($0) })
        }
        return json
    }
}

/// A request in the terms that RBAC, admission and audit use.
package struct RequestAttributes: Sendable, Hashable {
    package var user: UserInfo
    /// The API verb, such as `get`, `list`, `watch` or `deletecollection`. For a non-resource URL it is the HTTP method
    /// in lower case.
    package var verb: String
    package var isResourceRequest: Bool
    package var group: String
    package var version: String
    package var resource: String
    package var subresource: String
    package var namespace: String
    package var name: String
    package var path: String
    /// Selectors of a list, watch or deletecollection, for the Node authorizer; "" otherwise.
    package var fieldSelector: String = ""
    package var labelSelector: String = ""

    package init(
        user: UserInfo, verb: String, isResourceRequest: Bool, group: String = "", version: String = "",
        resource: String = "", subresource: String = "",
        namespace: String = "", name: String = "", path: String = ""
    ) {
        self.user = user
        self.verb = verb
        self.isResourceRequest = isResourceRequest
        self.group = group
        self.version = version
        self.resource = resource
        self.subresource = subresource
        self.namespace = namespace
        self.name = name
        self.path = path
    }
}
