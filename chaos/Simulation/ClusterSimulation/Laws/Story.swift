// The record of a run in words, for a person who has to understand a violation. It is only written in the last replay.
import API

final class Story: @unchecked Sendable {
    private struct Line {
        var time: Milliseconds
        /// nil: the line concerns everything.
        var subject: String?
        var isStep: Bool
        var text: String
    }

    var isWritten = false
    private var lines: [Line] = []

    func tell(_ text: @autoclosure () -> String, about subject: String? = nil, isStep: Bool = false) {
        if isWritten { lines.append(Line(time: timeline.now, subject: subject, isStep: isStep, text: text())) }
    }

    func tell(_ write: Write) {
        guard isWritten, let change = Self.change(write) else { return }
        let object = write.object
        let isShared = [.nodes, .namespaces, AttachedVolume.attachments].contains(write.resource)
        let name = object.name.prefix(28)
        tell(
            "revision \(write.revision), \(write.writer.text): \(object.kind) \(name) \(change)",
            about: isShared ? nil : object.name)
    }

    /// All steps, and the last `count` other lines about the subject's app. nil as subject: about every app.
    func text(about subject: String?, count: Int) -> [String] {
        let app = App.allCases.first { subject?.contains($0.name) == true }
        let chosen = lines.filter { line in app.map { line.subject?.contains($0.name) != false } ?? true }
        var skipped = chosen.count { !$0.isStep } - count
        return chosen.compactMap { line in
            if !line.isStep { skipped -= 1 }
            guard line.isStep || skipped < 0 else { return nil }
            let time = secondsText(line.time)
            return String(repeating: " ", count: max(0, 11 - time.count)) + time + (line.isStep ? "  " : "      ")
                + line.text
        }
    }

    /// nil: nothing that a story tells has changed.
    private static func change(_ write: Write) -> String? {
        guard let new = write.new else { return "is gone" }
        let before = write.old.map(facts) ?? []
        let after = facts(new)
        let news =
            after.filter { !before.contains($0) }
            + before.filter { old in
                !after.contains { $0.prefix { $0 != "=" } == old.prefix { $0 != "=" } }
            }.map { "no \($0.prefix { $0 != "=" })" }
        if write.old == nil { return "is created: \(news.joined(separator: ", "))" }
        return news.isEmpty ? nil : news.joined(separator: ", ")
    }

    private static let fields: [[String]] = [
        ["metadata", "deletionGracePeriodSeconds"], ["metadata", "finalizers"], ["metadata", "labels", "app"],
        ["spec", "replicas"], ["spec", "parallelism"], ["spec", "nodeName"], ["spec", "podCIDR"],
        ["spec", "unschedulable"],
        ["status", "phase"], ["status", "readyReplicas"], ["status", "active"], ["status", "succeeded"],
        ["status", "failed"], ["status", "disruptionsAllowed"], ["status", "attached"]
    ]

    private static func facts(_ object: JSON) -> [String] {
        var facts = fields.compactMap { path in
            object.value(at: path).map { "\(path[path.count - 1])=\($0.string ?? $0.text)" }
        }
        if let owner = object.ownerReferences.first?["name"]?.string { facts.append("owner=\(owner)") }
        if let image = object["spec", "template"]?.imageName { facts.append("image=\(image)") }
        for type in ["Ready", "DisruptionTarget", "Complete", "Failed"] {
            if let status = object.condition(type)?["status"]?.string { facts.append("\(type)=\(status)") }
        }
        for list in [["spec", "taints"], ["status", "volumesInUse"], ["status", "volumesAttached"]] {
            if let count = object.value(at: list)?.elements.count, count > 0 { facts.append("\(list[1])=\(count)") }
        }
        if object.kind == "EndpointSlice" { facts.append("ready=\(object.readyEndpoints.count)") }
        return facts
    }
}
