// The default implementations of `KindBehavior`, and `StoredKind`, the simpler protocol that built-in kinds implement.
// A `StoredKind` declares its scope and its validation; metadata, status and generation are handled here for all kinds.
// No I/O.
import API
import KVCore
import Objects

extension KindBehavior {
    package func allocate(_ write: inout WriteRequest, reader: any ObjectReader, view: KVView) throws(StatusError) {}
    package func warnings(_ write: WriteRequest) -> [String] { [] }
    package var createsOnUpdate: Bool { false }
    package var allowsUnconditionalUpdate: Bool { true }
    package var deleteReturnsObject: Bool { false }
    package var defaultPropagation: String { "Background" }
    package var silentPropagationWarning: String? { nil }
    package func graceSeconds(_ object: JSON, requested: Int?) -> Int { 0 }
    package func prepareForDelete(_ object: JSON, now: Double) -> JSON { object }
    package func release(_ object: JSON, view: KVView) -> [Op] { [] }
}

/// The simplified behaviour of a stored kind: the members that each built-in kind implements.
package protocol StoredKind: KindBehavior {
    var names: NameRule { get }
    var isNamespaced: Bool { get }
    /// Whether `status` is written through a subresource only.
    var hasStatus: Bool { get }
    /// Whether the server counts changes of the spec in `metadata.generation`.
    var hasGeneration: Bool { get }
    /// Whether each finalizer must be a standard Kubernetes finalizer or have a domain prefix.
    func requiresQualifiedFinalizers(of object: JSON) -> Bool
    /// Sets the fields that the server owns on create.
    func fill(_ write: inout WriteRequest)
    /// Restores the fields that this subresource may not change.
    func fillUpdate(_ write: inout WriteRequest, old: JSON, subresource: String)
    func check(_ object: JSON, _ issues: inout Issues)
    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues)
    /// Whether the update increases `metadata.generation`.
    func changesGeneration(_ new: JSON, _ old: JSON) -> Bool
}

extension StoredKind {
    package var names: NameRule { .subdomain }
    package var isNamespaced: Bool { true }
    package var hasStatus: Bool { false }
    package var hasGeneration: Bool { false }
    package func requiresQualifiedFinalizers(of object: JSON) -> Bool { true }
    package func fill(_ write: inout WriteRequest) {}
    package func fillUpdate(_ write: inout WriteRequest, old: JSON, subresource: String) {}
    package func check(_ object: JSON, _ issues: inout Issues) {}
    /// By default an updated object must pass the checks of a create.
    package func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource.isEmpty { check(new, &issues) }
    }

    package func prepareForCreate(_ write: inout WriteRequest) {
        if hasStatus { write.object["status"] = [:] }
        if hasGeneration { write.object["metadata", "generation"] = 1 }
        for member in ["deletionTimestamp", "deletionGracePeriodSeconds", "selfLink"] {
            write.object.setValue(nil, at: ["metadata", member])
        }
        fill(&write)
    }

    package func prepareForUpdate(_ write: inout WriteRequest, subresource: String) {
        guard let old = write.old else { return }
        Metadata.carryOver(&write.object, from: old)
        if hasStatus {
            if subresource == "status" {
                keepAllButStatus(&write.object, old)
            } else {
                write.object["status"] = old["status"]
            }
        }
        fillUpdate(&write, old: old, subresource: subresource)
        if hasGeneration && subresource != "status" && changesGeneration(write.object, old) {
            write.object["metadata", "generation"] = .int(old.generation &+ 1)
        }
    }

    private func keepAllButStatus(_ object: inout JSON, _ old: JSON) {
        var kept = old
        kept["metadata"] = object["metadata"]
        kept["status"] = object["status"]
        object = kept
    }

    /// By default any change outside the metadata and the status raises the generation.
    package func changesGeneration(_ new: JSON, _ old: JSON) -> Bool {
        let ignored: Set<String> = ["metadata", "status", "kind", "apiVersion"]
        let names = Set((new.object?.keys ?? []) + (old.object?.keys ?? [])).subtracting(ignored)
        return names.contains { new[$0] != old[$0] }
    }

    package func validateCreate(_ write: WriteRequest) -> [FieldError] {
        var issues = Issues()
        let isStrict = requiresQualifiedFinalizers(of: write.object)
        issues.add(
            Metadata.check(
                write.object, names: names, isNamespaced: isNamespaced, requiresQualifiedFinalizers: isStrict))
        check(write.object, &issues)
        return issues.list
    }

    package func validateUpdate(_ write: WriteRequest, subresource: String) -> [FieldError] {
        guard let old = write.old else { return [] }
        var issues = Issues()
        let isStrict = requiresQualifiedFinalizers(of: write.object)
        issues.add(
            Metadata.checkUpdate(write.object, old, isNamespaced: isNamespaced, requiresQualifiedFinalizers: isStrict))
        checkUpdate(write.object, old, subresource: subresource, &issues)
        return issues.list
    }
}

/// A kind without behaviour of its own.
struct PlainKind: StoredKind {
    var names: NameRule
    var isNamespaced: Bool
    var hasStatus: Bool
    var hasGeneration: Bool
    var createsOnUpdate: Bool

    init(
        names: NameRule = .subdomain, isNamespaced: Bool = true, hasStatus: Bool = false, hasGeneration: Bool = false,
        createsOnUpdate: Bool = false
    ) {
        self.names = names
        self.isNamespaced = isNamespaced
        self.hasStatus = hasStatus
        self.hasGeneration = hasGeneration
        self.createsOnUpdate = createsOnUpdate
    }
}

/// A kind without an entry in the table: its scope is taken from the request.
struct UnknownKind: KindBehavior {
    init() {}
    private func plain(_ write: WriteRequest) -> PlainKind {
        PlainKind(isNamespaced: !write.attributes.namespace.isEmpty)
    }
    func prepareForCreate(_ write: inout WriteRequest) { plain(write).prepareForCreate(&write) }
    func prepareForUpdate(_ write: inout WriteRequest, subresource: String) {
        plain(write).prepareForUpdate(&write, subresource: subresource)
    }
    func validateCreate(_ write: WriteRequest) -> [FieldError] { plain(write).validateCreate(write) }
    func validateUpdate(_ write: WriteRequest, subresource: String) -> [FieldError] {
        plain(write).validateUpdate(write, subresource: subresource)
    }
}
