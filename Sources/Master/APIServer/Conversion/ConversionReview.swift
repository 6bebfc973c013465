// Builds a ConversionReview request for a conversion webhook and validates the response, with kube-apiserver's error
// messages. A webhook may change labels, annotations and everything outside the metadata; the rest of the metadata is
// restored. No I/O.
import API
import Kinds

struct ConversionReview {
    /// The kind to which the objects are converted.
    let target: GroupVersionKind
    let uid: String
    /// `v1` or `v1beta1`.
    private let version: String
    /// Whether several objects are converted. It changes only the wording of errors.
    private let isList: Bool
    private let originals: [JSON]
    private static let group = "apiextensions.k8s.io"

    /// All `originals` have the same version. `supportedVersions`: the review versions that the webhook supports, in
    /// its order of preference.
    init(_ originals: [JSON], to target: GroupVersionKind, uid: String, supportedVersions: [String]) throws(StatusError)
    {
        guard let version = supportedVersions.first(where: { $0 == "v1" || $0 == "v1beta1" }) else {
            throw Self.conversionError("no supported conversion review versions")
        }
        self.target = target
        self.uid = uid
        self.version = version
        self.originals = originals
        isList = originals.count > 1
    }

    /// Builds a conversion error. As in Kubernetes, the Status has an empty `reason`.
    static func conversionError(_ message: String) -> StatusError { Status.failure("", message, code: 500) }

    /// An error that begins `conversion webhook for G/V, Kind=K`.
    func failure(_ detail: String) -> StatusError {
        let first = originals.first ?? [:]
        return Self.conversionError("conversion webhook for \(first.apiVersion), Kind=\(first.kind) \(detail)")
    }

    var body: JSON {
        [
            "kind": "ConversionReview", "apiVersion": .string("\(Self.group)/\(version)"),
            "request": [
                "uid": .string(uid), "desiredAPIVersion": .string(target.apiVersion), "objects": .array(originals)
            ]
        ]
    }

    /// Reads the converted objects from the webhook's answer, in the order of the originals.
    func objects(in review: JSON) throws(StatusError) -> [JSON] {
        if version == "v1" && (review.apiVersion != "\(Self.group)/v1" || review.kind != "ConversionReview") {
            throw failure(
                "failed: expected webhook response of \(Self.group)/v1, Kind=ConversionReview, "
                    + "got \(review.apiVersion), Kind=\(review.kind)")
        }
        guard let response = review["response"], !response.isNull else { throw failure("failed: no response provided") }
        let responseUID = response["uid"]?.string ?? ""
        if version == "v1" && responseUID != uid {
            throw failure("failed: expected response.uid=\(Go.quote(uid)), got \(Go.quote(responseUID))")
        }
        let status = response["result", "status"]?.string ?? ""
        if status != "Success" {
            let message = response["result", "message"]?.string ?? ""
            throw failure(
                "failed: " + (message.isEmpty ? "response.result.status was '\(status)', not 'Success'" : message))
        }
        let converted = response["convertedObjects"]?.elements ?? []
        guard converted.count == originals.count else {
            throw failure("returned \(converted.count) objects, expected \(originals.count)")
        }
        var objects: [JSON] = []
        objects.reserveCapacity(converted.count)
        for (index, object) in converted.enumerated() { objects.append(try validated(object, at: index)) }
        return objects
    }

    private func validated(_ object: JSON, at index: Int) throws(StatusError) -> JSON {
        let original = originals[index]
        let subject = isList ? "converted object at index \(index)" : "object"
        if object.apiVersion != target.apiVersion {
            let versionSubject = isList ? subject : "object at index 0"
            throw failure(
                "returned invalid \(versionSubject): invalid groupVersion (expected \(target.apiVersion), "
                    + "received \(object.apiVersion))")
        }
        let identityFields = [
            ("kind", original.kind, object.kind), ("name", original.name, object.name),
            ("namespace", original.namespace, object.namespace), ("UID", original.uid, object.uid)
        ]
        for (field, old, new) in identityFields where old != new {
            throw failure("returned invalid \(subject): must have the same \(field): \(old) != \(new)")
        }
        do throws(MetadataProblem) { return try Self.restoringMetadata(object, original) } catch {
            throw failure("returned invalid metadata\(isList ? " in object at index \(index)" : ""): \(error.text)")
        }
    }

    private struct MetadataProblem: Error { var text: String }

    /// The object with the metadata of its original, except for labels and annotations.
    private static func restoringMetadata(_ object: JSON, _ original: JSON) throws(MetadataProblem) -> JSON {
        guard let convertedMetadata = object["metadata"] else {
            throw MetadataProblem(text: "missing metadata in converted object")
        }
        guard case .object = convertedMetadata else {
            throw MetadataProblem(
                text: "invalid metadata of type \(Go.jsonType(convertedMetadata)) in converted object")
        }
        var metadata = original["metadata"] ?? [:]
        for name in ["labels", "annotations"] {
            guard let value = convertedMetadata[name], !value.isNull else {
                metadata[name] = nil
                continue
            }
            guard case .object(let members) = value else {
                throw MetadataProblem(
                    text: "invalid metadata.\(name) of type \(Go.jsonType(value)) in converted object")
            }
            for member in members where member.value.string == nil {
                let type = Go.jsonType(member.value)
                throw MetadataProblem(
                    text: "metadata.\(name)[\(member.key)] must be a string, but is \(type) in converted object")
            }
            if value != metadata[name] { try validateLabelsOrAnnotations(value, name) }
            metadata[name] = value
        }
        var result = object
        result["metadata"] = metadata
        return result
    }

    private static func validateLabelsOrAnnotations(_ value: JSON, _ name: String) throws(MetadataProblem) {
        var issues = Issues()
        if name == "labels" {
            Metadata.labels(value, at: "metadata.labels", &issues)
        } else {
            // The singular `annotation` is upstream's spelling in this message.
            Metadata.annotations(value, at: "metadata.annotation", &issues)
        }
        guard !issues.list.isEmpty else { return }
        let messages = issues.list.map { "\($0.field): \($0.message)" }
        throw MetadataProblem(text: messages.count == 1 ? messages[0] : "[\(messages.joined(separator: ", "))]")
    }
}
