// Error responses about the request itself, such as 403 Forbidden and 406 Not Acceptable, with kube-apiserver's
// messages.
import API
import Access
import Kinds
import NetHTTP
import Objects

extension Refusals {
    /// Refuses an invalid `includeObject` before the request is carried out.
    static func invalidIncludeObject(_ exchange: Exchange) -> StatusError? {
        guard case .table = exchange.representation.form, let value = exchange.query("includeObject"),
            !value.isEmpty, RowObject(rawValue: value) == nil
        else { return nil }
        return Status.badRequest(
            "Unable to convert to Table as requested: includeObject: Invalid value: \(Go.quote(value)): "
                + "must be 'Metadata', 'Object', 'None', or empty")
    }

    /// The error for a request for a custom resource in protobuf. Custom resources have no protobuf encoding.
    static let noProtobuf = Status.notAcceptable(["application/json", "application/yaml"])

    /// Throws 415 if the request's body is protobuf. Called for writes of custom resources.
    static func checkNoProtobuf(_ exchange: Exchange) throws(StatusError) {
        let type = exchange.request.header("content-type").flatMap { MediaType($0)?.type }
        if type != Encoding.protobuf.contentType { return }
        throw Status.unsupportedMediaType(["application/json", "application/yaml"])
    }

    /// The error for a strategic merge patch of a custom resource, which has no rules for merging lists.
    static let noStrategicPatch = Status.unsupportedMediaType(
        [PatchType.json, .merge, .apply].map(\.rawValue))

    /// The error for a watch in YAML, which cannot be streamed.
    static func notStreamed() -> StatusError {
        Status.notAcceptable(["application/json", "application/vnd.kubernetes.protobuf"].map { "\($0);stream=watch" })
    }

    /// The 406 error for an Accept header. `streams` says that the path can also be watched.
    static func notAcceptable(_ refusal: Representation.Refusal, streams: Bool = false) -> StatusError {
        // `.noForm`: a media type is supported, but its `as=` parameter is not. `.noMediaType`: none is supported.
        switch refusal {
        case .noForm: return Status.notAcceptable(Encoding.mediaTypes)
        case .noMediaType:
            let streamTypes = streams ? ["application/json", "application/vnd.kubernetes.protobuf"] : []
            let types = (Encoding.mediaTypes + streamTypes.map { "\($0);stream=watch" }).joined(separator: ", ")
            return Status.failure(
                "NotAcceptable", "406: Not Acceptable\n\nAvailable representations: \(types)", details: [:])
        }
    }
}

extension ResourceSchema {
    /// The names of the subresources, plus "" for the resource itself.
    var subresourceNames: [String] { [""] + subresources.map(\.name) }
}
