// How a round treats each fault. No I/O.
import ChaosCore

extension APIFault {
    /// It strikes the operator's process, so it needs `--run`.
    var strikesProcess: Bool { [.crash, .rewind, .freezeOperator, .restartOperator].contains(self) }
    /// It strikes when the operator has done its work.
    var awaitsRest: Bool { [.rewind, .restartOperator].contains(self) }
    /// It has another effect at each write.
    var dependsOnWrite: Bool { self != .restartOperator }
    /// It begins after its write, before the reply. The others begin before their write.
    var followsWrite: Bool { [.crash, .freezeOperator].contains(self) }
    /// An operator may end because of it. The answers 409 and 410, and late events, are part of every working day.
    var breaksRequests: Bool { [.lostReply, .throttle, .outage].contains(self) }
}

extension TestFault {
    var strikesHosts: Bool { parts.contains { $0.api == nil } }

    /// The fault of a round that a plan derives from this one.
    func searched(at write: Int) -> TestFault {
        if case .api(_, nil) = kind { beginning(at: write) } else { self }
    }
}
