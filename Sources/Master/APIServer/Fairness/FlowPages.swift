// `/debug/api_priority_and_fairness/...`: levels, queues and waiting requests as text tables with upstream's columns.
// Running requests are not listed.
import API
import Objects

enum FlowPages {
    static let root = "/debug/api_priority_and_fairness/"

    /// The text of a debug page of flow control; nil if there is no such page.
    static func page(_ path: String, _ flowControl: FlowControl, showsDetails: Bool) -> String? {
        let plan = flowControl.plan
        switch path {
        case root + "dump_priority_levels": return levels(plan)
        case root + "dump_queues": return queues(plan)
        case root + "dump_requests": return requests(plan, showsDetails)
        default: return nil
        }
    }

    private static func levels(_ plan: FlowPlan) -> String {
        let columns = [
            "PriorityLevelName", "ActiveQueues", "IsIdle", "IsQuiescing", "WaitingRequests", "ExecutingRequests",
            "DispatchedRequests", "RejectedRequests", "TimedoutRequests", "CancelledRequests"
        ]
        let rows = plan.levels.sorted { $0.name < $1.name }.map { level -> [String] in
            let report = level.report
            let counts = plan.routes.filter { $0.level === level }.map(\.counts.snapshot)
            func sum(_ value: (FlowCounts.Values) -> Int) -> String { "\(counts.reduce(0) { $0 + value($1) })" }
            return [
                level.name, "\(report.queues.count { !$0.waiting.isEmpty })", "\(report.isIdle)",
                "\(report.isRetired)", "\(report.requestsWaiting)", sum(\.executing), sum(\.dispatched),
                sum { ($0.refused[.noSeat] ?? 0) + ($0.refused[.queueFull] ?? 0) }, sum { $0.refused[.timeout] ?? 0 },
                sum { $0.refused[.cancelled] ?? 0 }
            ]
        }
        return table(columns, rows)
    }

    private static func queues(_ plan: FlowPlan) -> String {
        let columns = [
            "PriorityLevelName", "Index", "PendingRequests", "ExecutingRequests", "SeatsInUse", "NextDispatchR",
            "InitialSeatsSum", "MaxSeatsSum", "TotalWorkSum"
        ]
        // The suffix `ss` is upstream's unit, seat-seconds.
        let rows = plan.levels.flatMap { level in
            level.report.queues.map { queue in
                [
                    level.name, "\(queue.index)", "\(queue.waiting.count)", "\(queue.requestsInUse)",
                    "\(queue.seatsInUse)", "\(queue.virtualStartOffset)ss", "\(queue.seatsWaiting)",
                    "\(queue.seatsWaiting)",
                    "\(Double(queue.seatsWaiting) * SeatQueues.expectedSeconds)ss"
                ]
            }
        }
        return table(columns, rows)
    }

    private static func requests(_ plan: FlowPlan, _ showsDetails: Bool) -> String {
        // `FlowDistingsher` is upstream's spelling.
        var columns = [
            "PriorityLevelName", "FlowSchemaName", "QueueIndex", "RequestIndexInQueue", "FlowDistingsher",
            "ArriveTime", "InitialSeats", "FinalSeats", "AdditionalLatency", "StartTime"
        ]
        if showsDetails {
            columns += ["UserName", "Verb", "APIPath", "Namespace", "Name", "APIVersion", "Resource", "SubResource"]
        }
        let wallClockOffset = Timestamp.nowSeconds() - MonotonicTime.seconds()
        var rows: [[String]] = []
        for level in plan.levels {
            let report = level.report
            for queue in report.queues {
                for (position, ticket) in queue.waiting.enumerated() {
                    guard let waiter = report.waiters[ticket] else { continue }
                    // The last three values are fixed: a request has no final seats or additional latency here, and a
                    // waiting one has Go's zero time as its start.
                    var row = [
                        level.name, waiter.route.rules.name, "\(queue.index)", "\(position)",
                        waiter.route.rules.flow(of: waiter.attributes),
                        Timestamp.microText(wallClockOffset + waiter.arrivedAt), "\(waiter.width)", "0", "0s",
                        "0001-01-01T00:00:00Z"
                    ]
                    if showsDetails { row += details(waiter.attributes) }
                    rows.append(row)
                }
            }
        }
        return table(columns, rows)
    }

    private static func details(_ request: RequestAttributes) -> [String] {
        let version = GroupVersionResource(request.group, request.version, request.resource).apiVersion
        return [
            request.user.name, request.verb, request.path, request.namespace, request.name, version, request.resource,
            request.subresource
        ]
    }

    /// Columns of equal width, separated by commas.
    private static func table(_ columns: [String], _ rows: [[String]]) -> String {
        let lines = [columns] + rows.map { row in row.map(printable) }
        let minimumWidth = 7
        let widths = columns.indices.map { column in
            lines.reduce(minimumWidth) { max($0, $1[column].unicodeScalars.count + 1) } + 1
        }
        return lines.map { line in
            line.enumerated().map { column, text in
                if column == line.count - 1 { return text }
                let padding = widths[column] - text.unicodeScalars.count - 1
                return text + "," + String(repeating: " ", count: padding)
            }.joined() + "\n"
        }.joined()
    }

    /// Replaces control characters, since user names may contain any character.
    private static func printable(_ text: String) -> String {
        String(String.UnicodeScalarView(text.unicodeScalars.map { $0.value < 0x20 || $0.value == 0x7f ? " " : $0 }))
    }
}
