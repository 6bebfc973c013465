// Reads kube-scheduler's configuration file: profiles with the weights of scores, bin packing and default spreading.
// A setting that would change where pods go and that Tern does not have is refused, never ignored.

import API

/// The profiles of the scheduler.
package struct SchedulerConfiguration: Sendable {
    private typealias Failure = SchedulerConfigurationError
    static let defaultName: String = "default-scheduler"
    /// Settings of kube-scheduler's process and of its pace.
    private static let keysWithoutEffect: [String] = [
        "clientConnection", "leaderElection", "parallelism", "percentageOfNodesToScore", "enableProfiling",
        "enableContentionProfiling", "delayCacheUntilActive", "podInitialBackoffSeconds", "podMaxBackoffSeconds"
    ]

    /// By `schedulerName`.
    private(set) var profiles: [String: SchedulerProfile] = [defaultName: SchedulerProfile()]
    /// The keys of the file that have no effect in Tern.
    package private(set) var ignoredKeys: [String] = []

    package init() {}

    package init(file json: JSON) throws(SchedulerConfigurationError) {
        let file = ConfigurationValue(json: json)
        try file["kind"].one(of: ["KubeSchedulerConfiguration"])
        try file["apiVersion"].one(of: ["kubescheduler.config.k8s.io/v1"])
        try file.allow(["kind", "apiVersion", "profiles"] + Self.keysWithoutEffect)
        ignoredKeys = Self.keysWithoutEffect.filter { !file[$0].isAbsent }
        let entries = try file["profiles"].items(with: ["schedulerName", "plugins", "pluginConfig"])
        if !entries.isEmpty { profiles = [:] }
        for entry in entries {
            let name: String = try entry["schedulerName"].text(or: entries.count == 1 ? Self.defaultName : nil)
            guard profiles[name] == nil else { throw entry["schedulerName"].refusal("is that of an earlier profile") }
            profiles[name] = try Self.profile(entry)
        }
    }

    private static func profile(_ entry: ConfigurationValue) throws(Failure) -> SchedulerProfile {
        var resources: ResourceScoring?
        var spread: [JSON]?
        var seen: Set<ScorePlugin> = []
        for item in try entry["pluginConfig"].items(with: ["name", "args"]) {
            let plugin: ScorePlugin = try plugin(item, among: [.resources, .spread])
            guard seen.insert(plugin).inserted else { throw item["name"].refusal("is that of an earlier entry") }
            if plugin == .resources {
                resources = try scoring(item["args"])
            } else {
                spread = try spreading(item["args"])
            }
        }
        return SchedulerProfile(weights: try weights(entry["plugins"]), resources: resources, defaultSpread: spread)
    }

    private static func plugin(
        _ item: ConfigurationValue, among plugins: [ScorePlugin] = ScorePlugin.allCases
    ) throws(Failure) -> ScorePlugin {
        guard let plugin = plugins.first(where: { $0.rawValue == item["name"].json.string }) else {
            throw item["name"].refusal("must be \(plugins.map(\.rawValue).joined(separator: " or "))")
        }
        return plugin
    }

    private static func weights(_ plugins: ConfigurationValue) throws(Failure) -> [ScorePlugin: Int64] {
        try plugins.allow(["score", "multiPoint"])
        try plugins["multiPoint"].allow(["enabled"])
        try plugins["score"].allow(["enabled", "disabled"])
        var weights: [ScorePlugin: Int64] = [:]
        for point in [plugins["multiPoint"], plugins["score"]] {
            for item in try point["disabled"].items(with: ["name", "weight"]) {
                for plugin in item["name"].json == "*" ? ScorePlugin.allCases : [try plugin(item)] {
                    weights[plugin] = 0
                }
            }
            for item in try point["enabled"].items(with: ["name", "weight"]) {
                weights[try plugin(item)] = max(1, try item["weight"].number(in: 0...Int64(Int32.max), or: 1))
            }
        }
        return weights
    }

    private static func scoring(_ arguments: ConfigurationValue) throws(Failure) -> ResourceScoring? {
        try arguments.allow(["kind", "apiVersion", "scoringStrategy"])
        let settings: ConfigurationValue = arguments["scoringStrategy"]
        if settings.isAbsent { return nil }
        try settings.allow(["type", "resources", "requestedToCapacityRatio"])
        let strategy: ResourceScoring.Strategy =
            switch try settings["type"].one(of: ["LeastAllocated", "MostAllocated", "RequestedToCapacityRatio"]) {
            case "LeastAllocated": .leastAllocated
            case "MostAllocated": .mostAllocated
            default: try shape(settings["requestedToCapacityRatio"])
            }
        var resources: [(name: String, weight: Int64)] = []
        for item in try settings["resources"].items(with: ["name", "weight"]) {
            resources.append((try item["name"].text(), max(1, try item["weight"].number(in: 0...100, or: 1))))
        }
        return ResourceScoring(
            strategy: strategy, resources: resources.isEmpty ? [("cpu", 1), ("memory", 1)] : resources)
    }

    private static func shape(_ ratio: ConfigurationValue) throws(Failure) -> ResourceScoring.Strategy {
        try ratio.allow(["shape"])
        var points: [(percent: Int64, score: Int64)] = []
        for item in try ratio["shape"].items(with: ["utilization", "score"]) {
            let percent: Int64 = try item["utilization"].number(in: 0...100, or: 0)
            guard percent > points.last?.percent ?? -1 else { throw item["utilization"].refusal("must be increasing") }
            points.append((percent, 10 * (try item["score"].number(in: 0...10, or: 0))))
        }
        guard !points.isEmpty else { throw ratio["shape"].refusal("needs a point") }
        return .shape(points)
    }

    private static func spreading(_ arguments: ConfigurationValue) throws(Failure) -> [JSON]? {
        try arguments.allow(["kind", "apiVersion", "defaultingType", "defaultConstraints"])
        let policies: [String] = ["nodeAffinityPolicy", "nodeTaintsPolicy"]
        let constraints = try arguments["defaultConstraints"].items(
            with: ["maxSkew", "topologyKey", "whenUnsatisfiable", "minDomains"] + policies)
        for constraint in constraints {
            _ = try constraint["topologyKey"].text()
            try constraint["maxSkew"].number(in: 1...Int64(Int32.max))
            try constraint["minDomains"].number(in: 1...Int64(Int32.max), or: 1)
            try constraint["whenUnsatisfiable"].one(of: ["DoNotSchedule", "ScheduleAnyway"])
            for policy in policies { try constraint[policy].one(of: ["Honor", "Ignore"], or: "Honor") }
        }
        let types: [String] = constraints.isEmpty ? ["List", "System"] : ["List"]
        return try arguments["defaultingType"].one(of: types, or: "System") == "List" ? constraints.map(\.json) : nil
    }
}
