// An immutable snapshot of the FlowSchemas and their priority levels. It caches which schemas can match each user: most
// requests come from a few users, and checking every schema would cost more than a small request.
import API
import Objects
import Synchronization

final class FlowPlan: Sendable {
    private struct UserRoutes {
        let groups: [String]
        let routes: [FlowRoute]
    }

    private static let cachedUsersMax = 4096

    /// The routes, sorted by precedence. The last one matches every request.
    let routes: [FlowRoute]
    /// The priority levels, sorted by name, including deleted ones that still finish requests.
    let levels: [FlowLevel]
    private let routesByUser = Mutex<[String: UserRoutes]>([:])

    init(routes: [FlowRoute], levels: [FlowLevel]) {
        self.routes = routes
        self.levels = levels
    }

    /// The first FlowSchema that matches the request, with its priority level.
    func route(for request: RequestAttributes) -> FlowRoute {
        let subresource = request.subresource
        let resource = subresource.isEmpty ? request.resource : "\(request.resource)/\(subresource)"
        for route in routes(for: request.user) where route.rules.matches(request, resource) { return route }
        return routes[routes.count - 1]
    }

    private func routes(for user: UserInfo) -> [FlowRoute] {
        let cached = routesByUser.withLock { routesByUser -> [FlowRoute]? in
            guard let entry = routesByUser[user.name], entry.groups == user.groups else { return nil }
            return entry.routes
        }
        if let cached { return cached }
        let matching = UserRoutes(groups: user.groups, routes: routes.filter { $0.rules.mayMatch(user) })
        routesByUser.withLock { routesByUser in
            if routesByUser.count >= Self.cachedUsersMax { routesByUser = [:] }
            routesByUser[user.name] = matching
        }
        return matching.routes
    }
}
