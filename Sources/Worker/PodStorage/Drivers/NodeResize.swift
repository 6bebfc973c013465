// The steps of a volume's expansion on its node, as the claim's status shows them.
import API
import NetGRPC
import Pods

enum NodeResize: String {
    case pending = "NodeResizePending"
    case inProgress = "NodeResizeInProgress"
    case infeasible = "NodeResizeInfeasible"

    private static let errorCondition: JSON = "NodeResizeError"

    /// The step after the driver has refused the size `bytes`. The node gives up if no retry can help, or if the user
    /// has asked for another size since the last refusal.
    init(after error: VolumeError, of claim: JSON, bytes: Int64) {
        let hopeless: [GRPCCode?] = [.invalidArgument, .outOfRange, .notFound]
        let isWithdrawn: Bool =
            Amount.units(claim["spec", "resources", "requests", "storage"]) != bytes
            && Self.conditions(of: claim).contains { $0["type"] == Self.errorCondition }
        self = hopeless.contains(error.code) || isWithdrawn ? .infeasible : .inProgress
    }

    /// The size of a PersistentVolume if it is larger than its claim's status says.
    static func grownSize(of volume: JSON, _ claim: JSON) -> (quantity: JSON, bytes: Int64)? {
        guard let size = volume["spec", "capacity", "storage"], let bytes = Amount.units(size),
            let reportedBytes = Amount.units(claim["status", "capacity", "storage"]), bytes > reportedBytes
        else { return nil }
        return (size, bytes)
    }

    private static func conditions(of claim: JSON) -> [JSON] { claim["status", "conditions"]?.elements ?? [] }

    /// The merge patch that puts the claim at this step.
    func patch(of claim: JSON, failure: String? = nil) -> JSON {
        var status: JSON = ["allocatedResourceStatuses": ["storage": .string(rawValue)]]
        if let failure {
            let all: [JSON] = Self.conditions(of: claim)
            let since: JSON? = all.first { $0["type"] == Self.errorCondition }?["lastTransitionTime"]
            let condition: JSON = [
                "type": Self.errorCondition, "status": "True",
                "message": .string("failed to expand pvc with \(failure)"),
                "lastTransitionTime": since ?? .string(Timestamp.text(Timestamp.nowSeconds()))
            ]
            status["conditions"] = .array(all.filter { $0["type"] != Self.errorCondition } + [condition])
        }
        return ["metadata": ["resourceVersion": .string(claim.resourceVersion)], "status": status]
    }
}
