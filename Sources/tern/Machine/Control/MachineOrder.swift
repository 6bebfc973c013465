// A request that makes its sender root on a machine, so no role of the API may grant it (decision 0061). The cluster's
// CA signs it: a certificate names the order's hash and the group `system:masters`, which the API never issues.
import API
import Crypto
import Identity
import NetPKI
import Objects

package struct MachineOrder {
    package enum Kind: String {
        case checkErasure = "check-erasure"
        case erase
        case compareConfig = "compare-config"
        case checkConfig = "check-config"
        /// The process restarts after its answer.
        case tryConfig = "try-config"
        case keepConfig = "keep-config"
        /// The machine reboots after its answer.
        case reboot
        /// A worker's next shutdown keeps its pods on the node. With a `stage` it stops them now: see `PauseOrders`.
        case keepPods = "keep-pods"
        /// The machine is switched off some seconds after its answer.
        case powerOff = "power-off"
    }

    package static let path: String = MachineControl.path + "/order"
    private static let group: String = "system:masters"

    package let kind: Kind
    package let details: JSON

    package init(kind: Kind, details: JSON = [:]) {
        self.kind = kind
        self.details = details
    }

    /// The body of a request that only the process with this `start` accepts.
    package func signed(for start: String, by identity: ClusterIdentity) throws -> JSON {
        let order: JSON = ["kind": .string(kind.rawValue), "uid": .string(start), "spec": details]
        let text: String = String(decoding: order.serialized(), as: UTF8.self)
        // The certificate's key is dropped, so the certificate opens nothing.
        let proof: String = try identity.administratorCertificate(name: Self.hash(text)).certificatePEM
        return ["request": .string(text), "certificate": .string(proof)]
    }

    static func verified(_ body: [UInt8], start: String, authorityPEM: String) throws -> MachineOrder {
        let (text, proof): (String, ClientCertificate)
        do {
            let envelope: JSON = try JSON.parse(body)
            text = envelope[text: "request"]
            proof = try TrustBundle(pem: authorityPEM)
                .verifyClient([try ClientCertificate(pem: envelope[text: "certificate"]).der])
        } catch { throw refusal("\(error)") }
        guard proof.commonName == hash(text), proof.organizations == [group] else {
            throw refusal("the certificate is for something else")
        }
        let order: JSON = try JSON.parse(Array(text.utf8))
        guard order[text: "uid"] == start else { throw refusal("it is for another process") }
        guard let kind = Kind(rawValue: order[text: "kind"]) else {
            throw Status.badRequest("this build does not know the order")
        }
        return MachineOrder(kind: kind, details: order["spec"] ?? [:])
    }

    private static func hash(_ text: String) -> String {
        "order:" + Base64.encode(Array(SHA256.hash(data: Array(text.utf8))))
    }

    private static func refusal(_ reason: String) -> StatusError {
        Status.failure("Forbidden", "the cluster's CA has not signed this order: \(reason)", code: 403)
    }
}
