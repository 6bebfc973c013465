// The `apiserver_flowcontrol_*` metrics of API Priority and Fairness. They are read from the priority levels at each
// scrape.
import NetHTTP

struct FlowMetrics: Sendable {
    private enum Kind { case counter, gauge, histogram([Double]) }

    private static let families: [(name: String, kind: Kind, labels: [String], help: String)] = [
        ("rejected_requests_total", .counter, ["priority_level", "flow_schema", "reason"], "Requests refused."),
        ("dispatched_requests_total", .counter, ["priority_level", "flow_schema"], "Requests that got their seats."),
        ("current_inqueue_requests", .gauge, ["priority_level", "flow_schema"], "Requests in queues."),
        ("current_inqueue_seats", .gauge, ["priority_level", "flow_schema"], "Seats that requests in queues want."),
        ("current_executing_requests", .gauge, ["priority_level", "flow_schema"], "Requests under way."),
        ("current_executing_seats", .gauge, ["priority_level", "flow_schema"], "Seats of requests under way."),
        ("nominal_limit_seats", .gauge, ["priority_level"], "Seats by the shares of the level."),
        ("lower_limit_seats", .gauge, ["priority_level"], "Seats that the level keeps when it lends."),
        ("upper_limit_seats", .gauge, ["priority_level"], "Seats that the level has at most."),
        ("current_limit_seats", .gauge, ["priority_level"], "Seats of the level now."),
        ("demand_seats_high_watermark", .gauge, ["priority_level"], "Most seats wanted in the last period."),
        ("demand_seats_average", .gauge, ["priority_level"], "Seats wanted in the last period, on average."),
        ("demand_seats_stdev", .gauge, ["priority_level"], "Standard deviation of the seats wanted."),
        ("demand_seats_smoothed", .gauge, ["priority_level"], "Smoothed demand for seats."),
        ("target_seats", .gauge, ["priority_level"], "Seats that the level should have."),
        ("seat_fair_frac", .gauge, [], "Part of its target that each level gets."),
        (
            "request_wait_duration_seconds", .histogram(FlowCounts.secondsBuckets),
            ["priority_level", "flow_schema", "execute"], "Seconds that requests waited for seats."
        ),
        (
            "request_execution_seconds", .histogram(FlowCounts.secondsBuckets),
            ["priority_level", "flow_schema", "type"], "Seconds that requests held seats."
        ),
        (
            "request_queue_length_after_enqueue", .histogram(FlowCounts.lengthBuckets),
            ["priority_level", "flow_schema"], "Length of its queue, as each request finds it."
        ),
        (
            "work_estimated_seats", .histogram(FlowCounts.seatBuckets), ["priority_level", "flow_schema"],
            "Seats of each request."
        )
    ]

    private let families: [String: MetricFamily]

    init(_ registry: MetricsRegistry) {
        var registered: [String: MetricFamily] = [:]
        for family in Self.families {
            let name = "apiserver_flowcontrol_\(family.name)"
            switch family.kind {
            case .counter: registered[family.name] = registry.counter(name, help: family.help, labels: family.labels)
            case .gauge: registered[family.name] = registry.gauge(name, help: family.help, labels: family.labels)
            case .histogram(let bounds):
                registered[family.name] = registry.histogram(
                    name, help: family.help, labels: family.labels, buckets: bounds)
            }
        }
        families = registered
    }

    /// Sets all series from the current plan. Clears them first, so that deleted levels and schemas disappear.
    func update(from flowControl: FlowControl) {
        for family in families.values { family.remove() }
        let plan = flowControl.plan
        set("seat_fair_frac", flowControl.fairFraction, [])
        for level in plan.levels { update(level.report) }
        for route in plan.routes { update(route.counts.snapshot, [route.level.name, route.rules.name]) }
    }

    private func set(_ name: String, _ value: Double, _ labels: [String]) { families[name]?.set(value, labels) }

    private func update(_ level: FlowLevel.Report) {
        let labels = [level.settings.name]
        // An exempt level has no limit (`seats` is nil), so it shows its entitlement: the seats that lending sets aside
        // for it.
        let lending = SeatLending.Level(
            limits: level.limits, demand: level.demand, isExempt: level.settings.isExempt)
        for (name, value) in [
            ("nominal_limit_seats", Double(level.limits.nominal)), ("lower_limit_seats", Double(level.limits.lower)),
            ("upper_limit_seats", Double(level.limits.upper)),
            ("current_limit_seats", Double(level.seats ?? lending.entitlement)),
            ("demand_seats_high_watermark", Double(level.demand.highest)),
            ("demand_seats_average", level.demand.average), ("demand_seats_stdev", level.demand.deviation),
            ("demand_seats_smoothed", level.demand.smoothed), ("target_seats", lending.target)
        ] { set(name, value, labels) }
    }

    private func update(_ counts: FlowCounts.Values, _ labels: [String]) {
        guard counts.dispatched > 0 || counts.waiting > 0 || !counts.refused.isEmpty else { return }
        for (name, value) in [
            ("dispatched_requests_total", counts.dispatched), ("current_inqueue_requests", counts.waiting),
            ("current_inqueue_seats", counts.waitingSeats), ("current_executing_requests", counts.executing),
            ("current_executing_seats", counts.executingSeats)
        ] { set(name, Double(value), labels) }
        for (refusal, count) in counts.refused {
            set("rejected_requests_total", Double(count), labels + [refusal.rawValue])
        }
        set("request_wait_duration_seconds", counts.waitSeconds, labels + ["true"])
        set("request_wait_duration_seconds", counts.rejectedWaitSeconds, labels + ["false"])
        set("request_execution_seconds", counts.executionSeconds, labels + ["regular"])
        set("request_queue_length_after_enqueue", counts.queueLengths, labels)
        set("work_estimated_seats", counts.seatsPerRequest, labels)
    }

    private func set(_ name: String, _ histogram: FlowCounts.Histogram, _ labels: [String]) {
        guard histogram.count > 0 else { return }
        families[name]?.set(buckets: histogram.buckets, sum: histogram.sum, count: histogram.count, labels)
    }
}
