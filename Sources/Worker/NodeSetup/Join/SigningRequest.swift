// Requests a certificate from the cluster. It generates a key that never leaves this machine, posts a
// CertificateSigningRequest, and waits until that is signed or denied.
import API
import NetPKI

/// The masters or an administrator denied a certificate.
struct SigningDenial: Error, Sendable, Hashable, CustomStringConvertible {
    var description: String
}

package struct SigningRequest: Sendable {
    static let pollInterval: Duration = .milliseconds(200)
    /// The slower interval for a request that is still pending after the time given to `run`.
    private static let overduePollInterval: Duration = .seconds(2)
    package static let waitSecondsMax = 120

    package enum Purpose: Sendable { case client, serving }

    package var node: String
    /// The IP addresses for a serving certificate; ignored for a client certificate.
    package var addresses: [String]
    package var purpose: Purpose

    package init(node: String, addresses: [String], purpose: Purpose) {
        self.node = node
        self.addresses = addresses
        self.purpose = purpose
    }

    /// Posts the request and waits for the certificate. Throws `SigningDenial` if it is denied.
    /// - `resumed`: a request from an interrupted run, which is resumed instead of posting a new one.
    /// - `save`: called with a new request before it is posted, so that the caller can save it.
    /// - `onTimeout`: called once if the request is still pending after `time`. It throws to give up, or returns to
    ///   keep waiting for an administrator.
    package func run(
        through client: any ObjectClient, within time: Duration = .seconds(waitSecondsMax),
        resumed: PostedRequest? = nil, save: (PostedRequest) throws -> Void = { _ in },
        onTimeout: (_ name: String) throws -> Void
    ) async throws -> IssuedCertificate {
        let posted: PostedRequest
        if let resumed {
            posted = resumed
        } else {
            posted = try await post(through: client, save: save)
        }
        var pollTime = time
        var isOverdue = false
        while true {
            do {
                switch try await posted.outcome(through: client, within: pollTime) {
                case .issued(let certificate): return certificate
                case .denied(let reason): throw SigningDenial(description: "\(reason) (\(posted.name))")
                case .pending: if !isOverdue { try onTimeout(posted.name) }
                }
            } catch let error as StatusError where error.code >= 500 && isOverdue {
                // Keep waiting for this request. While the masters are failing, a new one would not be decided any
                // sooner.
            }
            (pollTime, isOverdue) = (.zero, true)
            try await Task.sleep(for: Self.overduePollInterval)
        }
    }

    /// Generates a key and posts the CertificateSigningRequest. The client chooses the request's name, so that an
    /// interrupted join can resume it. A second request could fail, because the first reserves the node's name for some
    /// minutes.
    package func post(
        through client: any ObjectClient, save: (PostedRequest) throws -> Void = { _ in }
    ) async throws -> PostedRequest {
        let generated = try CertificateRequest.make(spec)
        var object = Self.object(generated.requestPEM, purpose)
        let posted = PostedRequest(name: "csr-" + Self.randomSuffix(), keyPEM: generated.keyPEM)
        // Replace the object's `generateName` with the chosen name.
        object["metadata"] = ["name": .string(posted.name)]
        try save(posted)
        do throws(StatusError) {
            _ = try await client.create(.certificateSigningRequests, namespace: nil, object)
        } catch {
            // `AlreadyExists` means that an earlier attempt succeeded but its response was lost.
            guard error.isAlreadyExists else { throw error }
        }
        return posted
    }

    private static func randomSuffix() -> String {
        // The alphabet of Kubernetes' generated names.
        let letters = Array("bcdfghjklmnpqrstvwxz2456789")
        return String((0..<10).compactMap { _ in letters.randomElement() })
    }

    private var spec: CertificateSpec {
        CertificateSpec(
            commonName: "system:node:\(node)", organizations: ["system:nodes"],
            dnsNames: purpose == .serving ? [node] : [], ipAddresses: purpose == .serving ? addresses : [],
            usages: [purpose == .serving ? .server : .client])
    }

    /// Builds the CertificateSigningRequest object. No I/O.
    package static func object(_ requestPEM: String, _ purpose: Purpose) -> JSON {
        let isServing = purpose == .serving
        return [
            "apiVersion": "certificates.k8s.io/v1", "kind": "CertificateSigningRequest",
            "metadata": ["generateName": "csr-"],
            "spec": [
                "request": .string(Base64.encode(Array(requestPEM.utf8))),
                "signerName": isServing
                    ? "kubernetes.io/kubelet-serving" : "kubernetes.io/kube-apiserver-client-kubelet",
                "usages": ["digital signature", isServing ? "server auth" : "client auth"]
            ]
        ]
    }

    /// Returns the reason if the request was denied or has failed, and nil otherwise. No I/O.
    package static func refusal(_ request: JSON) -> String? {
        for condition in request["status", "conditions"]?.elements ?? [] {
            let type = condition["type"]?.string ?? ""
            guard type == "Denied" || type == "Failed" else { continue }
            let message = condition["message"]?.string ?? ""
            // The message of an automatic denial is self-explanatory and needs no prefix.
            return condition["reason"]?.string == "AutoDenied" ? message : "\(type): \(message)"
        }
        return nil
    }
}

/// A CertificateSigningRequest that has been posted, and the private key for its certificate.
package struct PostedRequest: Sendable, Hashable {
    package enum Outcome: Sendable {
        case issued(IssuedCertificate)
        /// The request was denied, has failed or was deleted; the text says why.
        case denied(String)
        /// A controller or an administrator may still decide.
        case pending
    }

    package var name: String
    var keyPEM: String

    /// Polls the request until it is decided or `time` has passed. It is read at least once.
    package func outcome(through client: any ObjectClient, within time: Duration) async throws -> Outcome {
        let deadline = ContinuousClock.now + time
        while true {
            let request: JSON
            do throws(StatusError) {
                request = try await client.get(.certificateSigningRequests, namespace: nil, name: name)
            } catch {
                guard error.isNotFound else { throw error }
                return .denied("the request was deleted")
            }
            if let text = request["status", "certificate"]?.string, !text.isEmpty {
                let pem = String(decoding: try Base64.decode(text), as: UTF8.self)
                return .issued(IssuedCertificate(certificatePEM: pem, keyPEM: keyPEM))
            }
            if let refusal = SigningRequest.refusal(request) { return .denied(refusal) }
            guard ContinuousClock.now < deadline else { return .pending }
            try await Task.sleep(for: SigningRequest.pollInterval)
        }
    }
}
