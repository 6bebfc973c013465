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
    private let isList: Bool
    private let originals: [JSON]
    private static let group = "apiextensions.k8s.io"

    /// All `originals` have the same version. `known`: the review versions that the webhook supports, in its order of
    /// preference.
    init(_ originals: [JSON], to target: GroupVersionKind, uid: String, known: [String]) throws(StatusError) {
        guard let version = known.first(where: { $0 == "v1" || $0 == "v1beta1" }) else {
            throw Self.refusal("no supported conversion review versions")
        }
        self.target = target
        self.uid = uid
        self.version = version
        self.originals = originals
        isList = originals.count > 1
    }

    /// Builds a conversion error. As in Kubernetes, the Status has an empty `reason`.
    static func refusal(_ message: String) -> StatusError { Status.failure("", message, code: 500) }

    /// An error that begins `conversion webhook for G/V, Kind=K`.
    func failure(_ what: String) -> StatusError {
        let first = originals.first ?? [:]
        return Self.refusal("conversion webhook for \(first.apiVersion), Kind=\(first.kind) \(what)")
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
    func objects(in answer: JSON) throws(StatusError) -> [JSON] {
        if version == "v1" && (answer.apiVersion != "\(Self.group)/v1" || answer.kind != "ConversionReview") {
            throw failure(
                "failed: expected webhook response of \(Self.group)/v1, Kind=ConversionReview, "
                    + "got \(answer.apiVersion), Kind=\(answer.kind)")
        }
        guard let response = answer["response"], !response.isNull else { throw failure("failed: no response provided") }
        let found = response["uid"]?.string ?? ""
        if version == "v1" && found != uid {
            throw failure("failed: expected response.uid=\(Go.quote(uid)), got \(Go.quote(found))")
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
        for (index, object) in converted.enumerated() { objects.append(try checked(object, at: index)) }
        return objects
    }

    private func checked(_ object: JSON, at index: Int) throws(StatusError) -> JSON {
        let original = originals[index]
        let place = isList ? "converted object at index \(index)" : "object"
        if object.apiVersion != target.apiVersion {
            let first = isList ? place : "object at index 0"
            throw failure(
                "returned invalid \(first): invalid groupVersion (expected \(target.apiVersion), "
                    + "received \(object.apiVersion))")
        }
        let pairs = [
            ("kind", original.kind, object.kind), ("name", original.name, object.name),
            ("namespace", original.namespace, object.namespace), ("UID", original.uid, object.uid)
        ]
        for (what, old, new) in pairs where old != new {
            throw failure("returned invalid \(place): must have the same \(what): \(old) != \(new)")
        }
        do throws(MetadataProblem) { return try Self.restored(object, original) } catch {
            throw failure("returned invalid metadata\(isList ? " in object at index \(index)" : ""): \(error.text)")
        }
    }

    private struct MetadataProblem: Error { var text: String }

    /// The object with the metadata of its original, except for labels and annotations.
    private static func restored(_ object: JSON, _ original: JSON) throws(MetadataProblem) -> JSON {
        guard let given = object["metadata"] else {
            throw MetadataProblem(text: "missing metadata in converted object")
        }
        guard case .object = given else {
            throw MetadataProblem(text: "invalid metadata of type \(Go.jsonType(given)) in converted object")
        }
        var metadata = original["metadata"] ?? [:]
        for name in ["labels", "annotations"] {
            guard let value = given[name], !value.isNull else {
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
            if value != metadata[name] { try check(value, name) }
            metadata[name] = value
        }
        var result = object
        result["metadata"] = metadata
        return result
    }

    private static func check(_ value: JSON, _ name: String) throws(MetadataProblem) {
        var issues = Issues()
        if name == "labels" {
            Metadata.labels(value, at: "metadata.labels", &issues)
        } else {
            Metadata.annotations(value, at: "metadata.annotation", &issues)
        }
        guard !issues.list.isEmpty else { return }
        let texts = issues.list.map { "\($0.field): \($0.message)" }
        throw MetadataProblem(text: texts.count == 1 ? texts[0] : "[\(texts.joined(separator: ", "))]")
    }
}
