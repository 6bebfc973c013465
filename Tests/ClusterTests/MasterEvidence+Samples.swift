import API
import Health

extension MasterEvidence {
    /// The master `mN` at `10.0.0.N`, which follows m1 and reports these further fields. With nil it does not answer.
    static func sample(_ number: Int, _ fields: JSON? = [:]) -> MasterEvidence {
        var status: JSON = ["role": "follower", "leader": "m1", "startedAt": .string(Timestamp.text(1.7e9))]
        for field in fields?.object ?? [:] { status[field.key] = field.value }
        return MasterEvidence(
            name: "m\(number)", host: "10.0.0.\(number)", report: fields == .none ? nil : MasterReport(status: status))
    }
}
