// The HTTP handlers of create, update, patch, delete and deletecollection. Each parses the query and body, runs the
// write in its own task, and renders the result.
import API
import Access
import KVCore
import Kinds
import NIOCore
import NetHTTP
import Objects
import System

extension APIServer {
    func respondWrite(_ exchange: Exchange, _ resource: ResourceSchema) {
        let verb = exchange.path.verb
        let needsName = ["update", "patch", "delete"].contains(verb)
        let isWrite = ["create", "update", "patch", "delete", "deletecollection"].contains(verb)
        // `path.scope` is the namespace in the path; nil if there is none.
        guard isWrite, resource.verbs.contains(verb), !needsName || !exchange.path.name.isEmpty,
            verb != "create" || exchange.path.name.isEmpty,
            !resource.isNamespaced || exchange.path.scope != nil
        else { return exchange.fail(Status.methodNotAllowed()) }
        runWrite(exchange) { [self] () throws(StatusError) in
            let call = try writeCall(exchange, resource)
            if resource.custom != nil && ["create", "update"].contains(verb) { try Refusals.checkNoProtobuf(exchange) }
            switch verb {
            case "create": try await answerCreate(exchange, call)
            case "update": try await answerUpdate(exchange, call)
            case "patch": try await answerPatch(exchange, call)
            case "delete": try await answerDelete(exchange, call)
            default: try await answerDeleteCollection(exchange, call)
            }
        }
    }

    /// Runs a request's work in its own task. A thrown error becomes the response.
    @discardableResult
    func run(
        _ exchange: Exchange, _ work: @escaping @Sendable () async throws(StatusError) -> Void
    ) -> Task<Void, Never> {
        // Runs Lease writes on their own executor, because nodes and elected leaders depend on timely renewals.
        let executor: (any TaskExecutor)? =
            exchange.path.resource == "leases"
            ? configuration.leaseExecutor
            : writePlacement.executor(for: exchange, objects, writes: accountLimits.writes.total)
        return Task(executorPreference: executor) {
            do throws(StatusError) { try await work() } catch { exchange.fail(error) }
        }
    }

    /// Like `run`, but cancels the work when the client disconnects, because the client may have retried on another
    /// master.
    func runWrite(_ exchange: Exchange, _ work: @escaping @Sendable () async throws(StatusError) -> Void) {
        let task = run(exchange, work)
        exchange.response.onClose { task.cancel() }
    }

    /// Whether the resource is only ever posted (reviews, bindings), and so has no stored objects.
    private func isVirtual(_ resource: ResourceSchema) -> Bool { !resource.verbs.contains("get") }

    /// Collects the write's user, target and query options. Throws if an option is invalid.
    func writeCall(_ exchange: Exchange, _ resource: ResourceSchema) throws(StatusError) -> WriteCall {
        var call = WriteCall(
            state: try exchange.state.requireConfirmed(), attributes: exchange.attributes, resource: resource,
            namespace: resource.isNamespaced ? exchange.path.scope : nil,
            name: exchange.path.name, subresource: exchange.path.subresource)
        call.fieldValidation = exchange.query("fieldValidation") ?? ""
        let timeout: Int64? = exchange.query("timeout").flatMap(GoDuration.milliseconds)
        if let timeout, timeout > 0 { call.timeout = .milliseconds(timeout) }
        let options = WriteOptions(verb: exchange.path.verb)
        call.isDryRun = try options.isDryRun(exchange.request.queryAll("dryRun"))
        call.fieldManager = try options.fieldManager(exchange.query("fieldManager"))
        if call.fieldManager.isEmpty {
            call.fieldManager = WriteOptions.manager(userAgent: exchange.request.header("user-agent"))
        }
        return call
    }

    func decoder(_ exchange: Exchange) throws(StatusError) -> BodyDecoder {
        BodyDecoder(
            schema: exchange.schema,
            validation: try WriteOptions(verb: exchange.path.verb).fieldValidation(exchange.query("fieldValidation")))
    }

    /// Sends the result of a write. An object of another kind, such as a Status, is never turned into a Table.
    func answer(_ exchange: Exchange, _ call: WriteCall, _ outcome: WriteOutcome, isPending: Bool = false) {
        let status = outcome.isCreated ? 201 : isPending ? 202 : 200
        if outcome.object.apiVersion == call.resource.kind.apiVersion && outcome.object.kind == call.resource.kind.kind
        {
            exchange.object(status, outcome.object, call.resource, warnings: outcome.warnings)
        } else {
            exchange.json(status, outcome.object, warnings: outcome.warnings)
        }
    }

    private func answerCreate(_ exchange: Exchange, _ original: WriteCall) async throws(StatusError) {
        var call = original
        let contentType = exchange.request.header("content-type")
        let decoded = try decoder(exchange).decode(
            exchange.request.body, contentType: contentType, as: call.resource.kind)
        call.warnings += decoded.warnings
        call.bringsLabels = decoded.bringsLabels
        do throws(StatusError) { try await answerCreate(exchange, call, decoded.object) } catch {
            // A misspelt field may be the reason of the refusal.
            var refusal: StatusError = error
            if refusal.warnings.isEmpty { refusal.warnings = call.warnings }
            throw refusal
        }
    }

    private func answerCreate(_ exchange: Exchange, _ call: WriteCall, _ object: JSON) async throws(StatusError) {
        if isVirtual(call.resource) {
            if call.resource.plural == "bindings" { return try await answerBinding(exchange, call, object) }
            return answer(exchange, call, try await objects.postVirtual(call, object))
        }
        try ResourceStore.checkNamespace(object, call.namespace)
        answer(exchange, call, try await objects.create(call, object))
    }

    /// POST to `bindings`, the old form of `pods/NAME/binding`.
    private func answerBinding(_ exchange: Exchange, _ original: WriteCall, _ binding: JSON) async throws(StatusError) {
        guard let pods = exchange.schema.resource(.pods) else { throw Status.methodNotAllowed() }
        var call = original
        call.resource = pods
        call.name = binding.name
        call.subresource = "binding"
        answer(exchange, call, try await objects.post(call, subresource: "binding", binding))
    }

    private func answerUpdate(_ exchange: Exchange, _ original: WriteCall) async throws(StatusError) {
        var call = original
        call.isBatched = exchange.isNodeLeaseRenewal
        let decoder = try decoder(exchange)
        let raw = try decoder.parse(
            exchange.request.body, contentType: exchange.request.header("content-type"), expected: call.resource.kind
        )
        answer(exchange, call, try await objects.replace(call, raw, decoder))
    }

    func answerPatch(_ exchange: Exchange, _ call: WriteCall) async throws(StatusError) {
        let type = MediaType(exchange.request.header("content-type") ?? "")?.type ?? ""
        guard let patchType = PatchType(rawValue: type) else { throw Status.unsupportedPatchType() }
        if patchType == .strategic && call.resource.custom != nil { throw Refusals.noStrategicPatch }
        var decoder = try decoder(exchange)
        if patchType == .apply { return try await answerApply(exchange, call, decoder) }
        try WriteOptions(verb: "patch").checkForce(exchange.query("force"))
        var duplicates: [String] = []
        let patch: JSON
        do { patch = try JSON.parse(Array(exchange.request.body.readableBytesView), duplicates: &duplicates) } catch {
            throw Status.badRequest("error decoding patch: \(error.message)")
        }
        let prefix = patchType == .json ? "json patch " : ""
        // The decoder reports these with the problems of the patched object, as `fieldValidation` demands.
        decoder.problems = duplicates.map { "\(prefix)duplicate field \(Go.quote($0))" }
        answer(exchange, call, try await objects.patch(call, patchType, patch, decoder))
    }

    private func answerApply(
        _ exchange: Exchange, _ original: WriteCall, _ decoder: BodyDecoder
    ) async throws(StatusError) {
        if (exchange.query("fieldManager") ?? "").isEmpty { throw WriteOptions(verb: "patch").missingManagerError() }
        let config: JSON
        var duplicates: [String] = []
        do { config = try YAML.parse(Array(exchange.request.body.readableBytesView), duplicates: &duplicates) } catch {
            throw Status.badRequest("error decoding YAML: error converting YAML to JSON: \(error.message)")
        }
        var call = original
        if !duplicates.isEmpty {
            let text =
                "error converting YAML to JSON: " + BodyDecoder.yamlHeading + duplicates.joined(separator: "\n  ")
            if decoder.validation == .strict { throw Status.badRequest("error strict decoding YAML: \(text)") }
            if decoder.validation == .warn { call.warnings += BodyDecoder.warnings(of: [text]) }
        }
        let applyRequest = ApplyRequest(config: config, isForced: Parameter.bool(exchange.query("force")))
        answer(exchange, call, try await objects.apply(call, applyRequest, decoder))
    }

    private func answerDelete(_ exchange: Exchange, _ original: WriteCall) async throws(StatusError) {
        var call = original
        let removal = try parseRemoval(exchange)
        call.isDryRun = call.isDryRun || removal.isDryRun
        let outcome = try await objects.delete(call, removal)
        if outcome.isRemoved && !objects.behavior(call).deleteReturnsObject {
            return exchange.json(
                200, Status.success(call.gvr, call.name, uid: outcome.object.uid), warnings: outcome.warnings)
        }
        // A custom resource is deleted in its stored version, so the result may need a conversion.
        do throws(StatusError) {
            let isPending = removal.reportsAcceptance && !outcome.isRemoved
            answer(exchange, call, try await objects.inRequestedVersion(outcome, call), isPending: isPending)
        } catch {
            // The object is deleted and only its conversion failed, so this reports success with a warning.
            exchange.json(200, Status.success(call.gvr, call.name, uid: outcome.object.uid), warnings: [error.message])
        }
    }

    private func answerDeleteCollection(_ exchange: Exchange, _ original: WriteCall) async throws(StatusError) {
        var call = original
        let removal = try parseRemoval(exchange)
        call.isDryRun = call.isDryRun || removal.isDryRun
        let query = try ListQuery.parse(call.resource, name: nil, isWatch: false) { exchange.query($0) }
        let deletion = try await objects.deleteCollection(call, query, removal)
        if removal.propagation == nil {
            call.warnings += [policy.kinds.behavior(call.gvr).defaultPropagationWarning].compactMap { $0 }
        }
        let warnings = call.warnings + deletion.warnings
        if call.resource.custom?.traits.webhook != nil {
            // The objects are already deleted, so a failing conversion webhook only turns the response into a Status.
            return await answerConvertedDeletions(exchange, call, deletion.result.objects, deletion.revision, warnings)
        }
        sendList(exchange, call.resource, deletion.result, deletion.revision, warnings: warnings)
    }

    private func answerConvertedDeletions(
        _ exchange: Exchange, _ call: WriteCall, _ deleted: [FeedObject], _ revision: Revision, _ warnings: [String]
    ) async {
        let entries = deleted.map { ConvertedList.Entry(namespace: $0.namespace, name: $0.name, stored: $0.stored) }
        do throws(StatusError) {
            let list = try await ConvertedList(
                entries, call.resource, objects.converter, exchange.schema, objects.store.view())
            sendList(exchange, call.resource, list.result, revision, warnings: warnings)
        } catch {
            exchange.json(200, Status.success(), warnings: warnings + [error.message])
        }
    }

    private static let deleteOptionsKind = GroupVersionKind("meta.k8s.io", "v1", "DeleteOptions")

    /// Options of a delete, from the body when there is one, else from the query. Options that cannot be decoded
    /// completely are refused: a misread option must not delete anything.
    private func parseRemoval(_ exchange: Exchange) throws(StatusError) -> Removal {
        guard exchange.request.body.readableBytes > 0 else { return try Removal(Self.deleteOptionsFromQuery(exchange)) }
        let decoder = BodyDecoder(schema: exchange.schema, validation: .ignore)
        let raw = try decoder.parse(
            exchange.request.body, contentType: exchange.request.header("content-type"),
            expected: Self.deleteOptionsKind)
        let json = raw.tree.isNull ? [:] : raw.tree
        let version = json.apiVersion
        let isKnownVersion =
            ["", "v1", "meta.k8s.io/v1"].contains(version)
            || exchange.schema.served.contains { $0.resource.apiVersion == version }
        if !isKnownVersion || !["", "DeleteOptions"].contains(json.kind) {
            throw Status.badRequest(
                "no kind \(Go.quote(json.kind)) is registered for version \(Go.quote(version)) in scheme "
                    + "\"pkg/apis/meta/internalversion/scheme/register.go:27\"")
        }
        do { _ = try exchange.schema.check(json, as: Self.deleteOptionsKind) } catch {
            throw Status.badRequest(error.message)
        }
        return try Removal(json)
    }

    private static func deleteOptionsFromQuery(_ exchange: Exchange) throws(StatusError) -> JSON {
        var json: JSON = [:]
        if let grace = try Parameter.integer(exchange.query("gracePeriodSeconds")) {
            json["gracePeriodSeconds"] = .int(Int64(grace))
        }
        if let policy = exchange.query("propagationPolicy") { json["propagationPolicy"] = .string(policy) }
        if let orphan = exchange.query("orphanDependents") { json["orphanDependents"] = .bool(Parameter.bool(orphan)) }
        // The option `ignoreStoreReadErrorWithClusterBreakingPotential`.
        if let ignores = exchange.query(Removal.unsafeOption) {
            json[Removal.unsafeOption] = .bool(Parameter.bool(ignores))
        }
        for name in ["uid", "resourceVersion"] {
            if let value = exchange.query(name), !value.isEmpty { json["preconditions", name] = .string(value) }
        }
        return json
    }
}
