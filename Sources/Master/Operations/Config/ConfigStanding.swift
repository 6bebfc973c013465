// How the flags of a running master or worker relate to those that it should have, and the order in which `tern config`
// restarts the machines. No I/O.
import API
import Objects

package struct ConfigStanding: Hashable, Sendable {
    package enum State: String, Sendable {
        case current, differs
        /// It goes back to its former flags unless a command confirms the new ones.
        case onTrial = "on trial"
        /// Nothing would start it again after a failed trial.
        case unmanaged
    }

    package let state: State
    /// The names of the flags for which the machine's own settings win.
    package let overridden: [String]

    package init(_ state: State, overridden: [String] = []) { (self.state, self.overridden) = (state, overridden) }

    package init(_ tree: JSON) {
        self.init(
            State(rawValue: tree[text: "state"]) ?? .unmanaged, overridden: tree[list: "names"].compactMap(\.string))
    }

    package var tree: JSON { ["state": .string(state.rawValue), "names": .array(overridden.map { .string($0) })] }

    /// The members to restart. One on trial is first, or its time could end while another is down. The leader is the
    /// last master, so that leadership moves once.
    package static func restarts(_ states: [MemberVersion: State]) -> [MemberVersion] {
        Array(states.filter { [.differs, .onTrial].contains($0.value) }.keys).inRestartOrder { states[$0] == .onTrial }
    }
}
