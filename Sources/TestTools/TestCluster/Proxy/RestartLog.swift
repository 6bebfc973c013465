// The writes by which a restarted operator changes a state that it had finished. Times, counters and the order of lists
// are no change, and Leases and Events are no work. No I/O.
import API

package struct RestartLog: Sendable {
    package struct Change: Equatable, Sendable {
        let object: String
        package let text: String
        /// The value of `--ignore` that exempts it.
        let remedy: String
    }

    private static let changesMax: Int = 50
    private static let pathsShownMax: Int = 4
    /// Fields with these endings hold a time, in whatever form.
    private static let times: [String] = ["time", "timestamp"]
    private let exemptions: Exemptions
    /// All verdicts held before the restart, and the user has changed nothing since.
    package var isFinished: Bool = false
    /// The first change of each object.
    package private(set) var changes: [Change] = []

    package init(_ exemptions: Exemptions) { self.exemptions = exemptions }

    /// Records a successful write. If the call has no name, `after` is its reply.
    package mutating func record(_ call: APICall, before: JSON?, after: JSON?) {
        let resource = call.resource.groupResource
        guard isFinished, !exemptions.covers(.restarts, of: resource), changes.count < Self.changesMax,
            !changes.contains(where: { $0.object == call.object })
        else { return }
        let whole = "\(resource):\(Exemptions.Part.restarts.rawValue)"
        if call.verb == .delete || call.isEviction {
            guard call.name == nil ? after?["items"]?.elements.isEmpty == false : before != .none else { return }
            return changes.append(Change(object: call.object, text: "it was deleted", remedy: whole))
        }
        guard let before else {
            return changes.append(Change(object: call.object, text: "it was created", remedy: whole))
        }
        let paths = changedPaths(from: before, to: after ?? [:], in: call.resource)
        guard !paths.isEmpty else { return }
        let shown = paths.prefix(Self.pathsShownMax) + (paths.count > Self.pathsShownMax ? ["..."] : [])
        changes.append(
            Change(
                object: call.object, text: "a write changed \(shown.joined(separator: ", "))",
                remedy: paths.count == 1 ? "\(resource):\(paths[0])" : whole))
    }

    private func changedPaths(from before: JSON, to after: JSON, in resource: GroupVersionResource) -> [String] {
        let reader = FieldReader(nodes: [])
        let (old, new) = (reader.fields(of: [before], in: resource), reader.fields(of: [after], in: resource))
        return Set(old.keys).union(new.keys).sorted().filter { path in
            let isStamp = (old[path, default: []] + new[path, default: []]).allSatisfy { $0 == FieldReader.time }
            return old[path] != new[path] && !isStamp && !Self.times.contains(where: path.lowercased().hasSuffix)
                && !exemptions.covers(resource.groupResource, field: path)
        }
    }
}
