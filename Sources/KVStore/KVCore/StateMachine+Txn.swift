// Executes transactions with etcd v3's semantics. All comparisons, including nested ones, see the state before the
// transaction. The chosen operations are validated as a whole and then executed in order, at one revision; later reads
// see earlier writes.
//
// Replicas retain different amounts of history, so the result must not depend on it. A read at a past revision is only
// validated here and returns nothing; the replica that received the request fills it in (`PastRanges.swift`).

extension StateMachine {
    /// The limit on the records that the comparisons and ranges of one transaction visit.
    static let visitedRecordsMax = 1_000_000

    /// Executes a transaction. `change` collects its events, and has the revision that its writes get.
    mutating func transact(_ txn: Txn, _ change: inout Change) -> Outcome {
        var decisions: [Bool] = []
        if let refusal = TxnValidator.check(txn) { return .refused(refusal) }
        var visited = 0
        if let refusal = evaluateComparisons(txn, &decisions, &visited) { return .refused(refusal) }
        if visited > Self.visitedRecordsMax { return .refused(.tooManyOperations) }
        var next = decisions[...]
        let result = run(txn, &next, &change)
        return .txn(result)
    }

    /// Evaluates the comparisons, depth first, and validates the operations that will run. Each transaction appends the
    /// result of its comparisons to `decisions`.
    private func evaluateComparisons(_ txn: Txn, _ decisions: inout [Bool], _ visited: inout Int) -> Refusal? {
        for compare in txn.compares { visited += tree.visits(compare) }
        // The work is limited because every replica must do it while applying, and can apply nothing else meanwhile.
        guard visited <= Self.visitedRecordsMax else { return .tooManyOperations }
        let succeeded = txn.compares.allSatisfy { tree.satisfies($0) }
        decisions.append(succeeded)
        for op in succeeded ? txn.success : txn.failure {
            if let refusal = check(op, &decisions, &visited) { return refusal }
        }
        return nil
    }

    private func check(_ op: Op, _ decisions: inout [Bool], _ visited: inout Int) -> Refusal? {
        switch op {
        case .txn(let nested): return evaluateComparisons(nested, &decisions, &visited)
        case .delete: return nil
        case .range(let request):
            visited += view.visits(request)
            guard let at = request.revision, at > .zero else { return nil }
            if at > revision { return .future(revision) }
            return at < compactRevision ? .compacted(compactRevision) : nil
        case .put(let request):
            if request.keepsValue || request.keepsLease, tree.get(request.key) == nil { return .keyNotFound }
            let namesLease = request.lease != .none && !request.keepsLease
            return namesLease && leases[request.lease] == nil ? .leaseNotFound : nil
        }
    }

    private mutating func run(_ txn: Txn, _ decisions: inout ArraySlice<Bool>, _ change: inout Change) -> TxnResult {
        let succeeded = decisions.popFirst() ?? false
        var results: [OpResult] = []
        for op in succeeded ? txn.success : txn.failure {
            switch op {
            case .txn(let nested): results.append(.txn(run(nested, &decisions, &change)))
            case .range(let request): results.append(.range(read(request)))
            case .put(let request):
                let previous = write(request, &change)
                results.append(.put(previous: request.returnPrevious ? previous : nil))
            case .delete(let range, let returnPrevious):
                let deleted = delete(range, &change)
                results.append(.delete(count: Int64(deleted.count), previous: returnPrevious ? deleted : []))
            }
        }
        let after = change.events.isEmpty ? revision : change.revision
        return TxnResult(succeeded: succeeded, revision: after, results: results)
    }

    /// Returns the previous record. The new record is built as for a new key; the closure corrects it if the key
    /// exists.
    private mutating func write(_ request: PutRequest, _ change: inout Change) -> KeyValue? {
        let record = KeyValue(
            key: request.key, value: request.keepsValue ? [] : request.value, createRevision: change.revision,
            modRevision: change.revision, version: 1, lease: request.keepsLease ? .none : request.lease)
        return put(record, &change) { record, old in
            record.key = old.key  // Equal: one of the two buffers is enough.
            record.createRevision = old.createRevision
            record.version = old.version &+ 1
            if request.keepsValue { record.value = old.value }
            if request.keepsLease { record.lease = old.lease }
        }
    }

    private mutating func delete(_ range: KeyRange, _ change: inout Change) -> [KeyValue] {
        if let key = range.single { return remove(key, &change).map { [$0] } ?? [] }
        var keys: [Key] = []
        tree.forEach(range) {
            keys.append($0.key); return true
        }
        return keys.compactMap { remove($0, &change) }
    }

    private func read(_ request: RangeRequest) -> RangeResult {
        request.readsPastRevision ? RangeResult(items: [], more: false, count: 0) : view.range(request)
    }
}

// MARK: Comparisons

extension OrderedTree {
    /// The maximum number of records that a comparison visits.
    func visits(_ compare: Compare) -> Int { compare.range.single == nil ? count(compare.range) : 1 }

    func satisfies(_ compare: Compare) -> Bool {
        if let key = compare.range.single { return Self.holds(compare, get(key)) }
        var hasRecords = false
        var allHold = true
        forEach(compare.range) { record in
            hasRecords = true
            allHold = Self.holds(compare, record)
            return allHold
        }
        return hasRecords ? allHold : Self.holds(compare, nil)
    }

    private static func holds(_ compare: Compare, _ record: KeyValue?) -> Bool {
        switch compare.target {
        case .version(let value): return holds(compare.relation, record?.version ?? 0, value)
        case .createRevision(let value): return holds(compare.relation, record?.createRevision ?? .zero, value)
        case .modRevision(let value): return holds(compare.relation, record?.modRevision ?? .zero, value)
        case .lease(let value): return holds(compare.relation, record?.lease ?? .none, value)
        case .value(let value):
            // As in etcd, every comparison with the value of an absent key fails, even `!=`.
            guard let record else { return false }
            // `Key` serves only to compare the bytes.
            return holds(compare.relation, Key(record.value), Key(value))
        }
    }

    private static func holds<T: Comparable>(_ relation: Compare.Relation, _ left: T, _ right: T) -> Bool {
        switch relation {
        case .equal: left == right
        case .greater: left > right
        case .less: left < right
        case .notEqual: left != right
        }
    }
}
