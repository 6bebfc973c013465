// The default implementations of `KindBehavior`, and `StoredKind`, the simpler protocol that built-in kinds implement.
// A `StoredKind` declares its scope and its validation; metadata, status and generation are handled here for all kinds.
// No I/O.
import API
import KVCore
import Objects

extension KindBehavior {
    package func allocate(_ write: inout WriteRequest, reader: any ObjectReader, view: KVView) throws(StatusError) {}
    package func warnings(_ write: WriteRequest) -> [String] { [] }
    package func statusWarnings(_ object: JSON) -> [String] { [] }
    package var createsOnUpdate: Bool { false }
    package var allowsUnconditionalUpdate: Bool { true }
    package var deleteReturnsObject: Bool { false }
    package var defaultPropagation: String { "Background" }
    package var defaultPropagationWarning: String? { nil }
    package func graceSeconds(_ object: JSON, requested: Int?) -> Int { 0 }
    package func prepareForDelete(_ object: JSON, now: Double) -> JSON { object }
    package func withTimedDefaults(_ object: JSON, now: Double) -> JSON { object }
    package func release(_ object: JSON, view: KVView) -> [Op] { [] }
}

/// The simplified behaviour of a stored kind: the members that each built-in kind implements.
package protocol StoredKind: KindBehavior {
    /// The rule for `metadata.name`.
    var nameRule: NameRule { get }
    var isNamespaced: Bool { get }
    /// Whether `status` is written through a subresource only.
    var hasStatus: Bool { get }
    /// Whether the server counts changes of the spec in `metadata.generation`.
    var hasGeneration: Bool { get }
    /// Whether each finalizer must be a standard Kubernetes finalizer or have a domain prefix.
    func requiresQualifiedFinalizers(of object: JSON) -> Bool
    /// Sets the fields that the server owns on create.
    func prepareNewObject(_ write: inout WriteRequest)
    /// Restores the fields that this subresource may not change.
    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String)
    /// Validates a new object, apart from its metadata.
    func check(_ object: JSON, _ issues: inout Issues)
    /// Validates an update, apart from its metadata. `subresource` is empty for the object itself.
    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues)
    /// Whether the update increases `metadata.generation`.
    func changesGeneration(_ new: JSON, _ old: JSON) -> Bool
}

extension StoredKind {
    package var nameRule: NameRule { .subdomain }
    package var isNamespaced: Bool { true }
    package var hasStatus: Bool { false }
    package var hasGeneration: Bool { false }
    package func requiresQualifiedFinalizers(of object: JSON) -> Bool { true }
    package func prepareNewObject(_ write: inout WriteRequest) {}
    package func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {}
    package func check(_ object: JSON, _ issues: inout Issues) {}
    /// By default an updated object must pass the checks of a create.
    package func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource.isEmpty { check(new, &issues) }
    }

    package func prepareForCreate(_ write: inout WriteRequest) {
        if hasStatus { write.object["status"] = [:] }
        if hasGeneration { write.object["metadata", "generation"] = 1 }
        for field in ["deletionTimestamp", "deletionGracePeriodSeconds", "selfLink"] {
            write.object.setValue(nil, at: ["metadata", field])
        }
        prepareNewObject(&write)
    }

    package func prepareForUpdate(_ write: inout WriteRequest, subresource: String) {
        guard let old = write.old else { return }
        // Take the UID, timestamps, generation and other server-owned metadata from the stored object.
        Metadata.carryOver(&write.object, from: old)
        Metadata.restore(&write.object, from: old, kind: write.kind.kind, subresource: subresource)
        if hasStatus {
            if subresource == "status" {
                restoreAllButStatusAndMetadata(&write.object, old)
            } else {
                write.object["status"] = old["status"]
            }
        }
        prepareUpdatedObject(&write, old: old, subresource: subresource)
        if hasGeneration && subresource != "status" && changesGeneration(write.object, old) {
            write.object["metadata", "generation"] = .int(old.nextGeneration)
        }
    }

    private func restoreAllButStatusAndMetadata(_ object: inout JSON, _ old: JSON) {
        var merged = old
        merged["metadata"] = object["metadata"]
        merged["status"] = object["status"] ?? [:]
        object = merged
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
                write.object, nameRule: nameRule, isNamespaced: isNamespaced, requiresQualifiedFinalizers: isStrict))
        check(write.object, &issues)
        return issues.list
    }

    package func validateUpdate(_ write: WriteRequest, subresource: String) -> [FieldError] {
        guard let old = write.old else { return [] }
        var issues = Issues()
        let isStrict = requiresQualifiedFinalizers(of: write.object)
        issues.add(
            Metadata.checkUpdate(write.object, old, isNamespaced: isNamespaced, requiresQualifiedFinalizers: isStrict))
        if subresource.isEmpty {
            Metadata.validatePrefixUpdate(write.object, old, kind: write.kind.kind, nameRule, &issues)
        }
        checkUpdate(write.object, old, subresource: subresource, &issues)
        return issues.list
    }
}

/// A kind without behaviour of its own.
struct PlainKind: StoredKind {
    let isNamespaced: Bool
}

/// A kind without an entry in the table: its scope is taken from the request.
struct UnknownKind: KindBehavior {
    private func plainKind(_ write: WriteRequest) -> PlainKind {
        PlainKind(isNamespaced: !write.attributes.namespace.isEmpty)
    }
    func prepareForCreate(_ write: inout WriteRequest) { plainKind(write).prepareForCreate(&write) }
    func prepareForUpdate(_ write: inout WriteRequest, subresource: String) {
        plainKind(write).prepareForUpdate(&write, subresource: subresource)
    }
    func validateCreate(_ write: WriteRequest) -> [FieldError] { plainKind(write).validateCreate(write) }
    func validateUpdate(_ write: WriteRequest, subresource: String) -> [FieldError] {
        plainKind(write).validateUpdate(write, subresource: subresource)
    }
}
