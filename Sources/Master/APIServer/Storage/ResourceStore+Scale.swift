// Writes the scale subresource.
import API
import KVCore
import Objects

extension ResourceStore {
    /// Writes `spec.replicas` from the Scale that `transform` makes of the current one; answers with the new Scale.
    func updateScale(
        _ call: WriteCall, _ transform: @escaping @Sendable (JSON) throws(StatusError) -> JSON
    ) async throws(StatusError) -> WriteOutcome {
        // The write is an update of the whole object, but `managedFields` attributes it to `scale`.
        var parentCall = call
        parentCall.subresource = ""
        parentCall.fieldSubresource = "scale"
        let finalCall = parentCall
        var outcome = try await update(parentCall) { (stored) throws(StatusError) in
            guard var object = stored else { throw Status.notFound(finalCall.gvr, finalCall.name) }
            let scale = try transform(Scale.of(object, finalCall.resource))
            try Self.checkName(scale, finalCall)
            let replicas = scale["spec", "replicas"]?.int ?? 0
            if replicas < 0 {
                let cause = StatusCause(
                    reason: "FieldValueInvalid",
                    message: "Invalid value: \(replicas): must be greater than or equal to 0", field: "spec.replicas")
                throw Status.invalid(Scale.kind, finalCall.name, [cause])
            }
            let version = scale.resourceVersion
            if !version.isEmpty && version != object.resourceVersion {
                throw Status.conflict(finalCall.gvr, finalCall.name)
            }
            // The path is `spec.replicas`, or a custom resource's `specReplicasPath`.
            object.setValue(.int(replicas), at: Scale.replicas(finalCall.resource))
            return BodyDecoder.Decoded(object: object)
        }
        outcome.object = Scale.of(outcome.object, call.resource)
        return outcome
    }
}
