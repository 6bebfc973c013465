// The cost of a client's input is in proportion to its size, whatever the keys are: the CPU time at ten times the size
// is compared with that at the size itself. Ten is linear, a hundred quadratic; the bound lies generously between.
import API
import Foundation
import Testing

private let table = SchemaTable()
private let configMap = GroupVersionKind("", "v1", "ConfigMap")

private func keys(_ count: Int, _ prefix: String = "k") -> [String] { (0..<count).map { "\(prefix)\($0)" } }

private func map(_ keys: [String], _ value: JSON = "v") -> JSON {
    .object(JSONObject(uniqueMembers: keys.map { .init(key: $0, value: value) }))
}

/// One kind of input, and the work that it makes.
private struct Load: Sendable, CustomTestStringConvertible {
    var testDescription: String
    var prepare: @Sendable (Int) throws -> @Sendable () throws -> Void
}

private let loads: [Load] = [
    Load(testDescription: "JSON, one key again and again") { count in
        let text = "{" + keys(count).map { "\"a\":{\"\($0)\":{\"\($0)\":1}}" }.joined(separator: ",") + "}"
        let bytes = Array(text.utf8)
        return { _ = try JSON.parse(bytes) }
    },
    Load(testDescription: "YAML, a mapping") { count in
        let bytes = Array(keys(count).map { "\($0): v\n" }.joined().utf8)
        return { _ = try YAML.parse(bytes) }
    },
    Load(testDescription: "protobuf, a map") { count in
        let tree: JSON = ["kind": "ConfigMap", "apiVersion": "v1", "data": map(keys(count))]
        let bytes = try table.encodeProtobuf(tree)
        return { _ = try table.decodeProtobuf(bytes) }
    },
    Load(testDescription: "JSON to protobuf, a map and a list out of order") { count in
        let schema = try #require(table.type(named: "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"))
        let owners = keys(count).map { ["uid": .string($0), "name": "\u{FC}\n"] as JSON }
        let text = (["ownerReferences": .array(owners), "labels": map(keys(count))] as JSON).serialized()
        return {
            var transcoder = ProtobufTranscoder(schema, in: table)
            text.withUnsafeBytes { transcoder.add($0) }
            try transcoder.finish(asField: 1) { _ in }
        }
    },
    Load(testDescription: "stringData of a Secret") { count in
        let tree: JSON = ["kind": "Secret", "apiVersion": "v1", "stringData": map(keys(count))]
        return {
            var object = tree
            table.applyDefaults(&object, as: GroupVersionKind("", "v1", "Secret"))
        }
    },
    Load(testDescription: "limits of a LimitRange") { count in
        let tree: JSON = ["spec": ["limits": [["type": "Container", "max": map(keys(count), "1")]]]]
        return {
            var object = tree
            table.applyDefaults(&object, as: GroupVersionKind("", "v1", "LimitRange"))
        }
    },
    Load(testDescription: "merge patch that adds keys") { count in
        let (patch, object): (JSON, JSON) = (["data": map(keys(count, "a"))], ["data": map(keys(count))])
        return { _ = try Patch.merge(patch, into: object) }
    },
    Load(testDescription: "merge patch that removes keys") { count in
        let (patch, object): (JSON, JSON) = (["data": map(keys(count), nil)], ["data": map(keys(count))])
        return { _ = try Patch.merge(patch, into: object) }
    },
    Load(testDescription: "strategic patch of a list with keys") { count in
        func pod(_ value: JSON) -> JSON {
            let variables = keys(count).map { name -> JSON in ["name": .string(name), "value": value] }
            return ["spec": ["containers": [["name": "c", "env": .array(variables)]]]]
        }
        let (patch, object) = (pod("new"), pod("old"))
        return { _ = try table.strategicMerge(patch, into: object, as: GroupVersionKind("", "v1", "Pod")) }
    },
    Load(testDescription: "strategic patch of a set") { count in
        let patch: JSON = ["metadata": ["finalizers": .array(keys(count, "a/").map { .string($0) })]]
        let object: JSON = ["metadata": ["finalizers": .array(keys(count, "b/").map { .string($0) })]]
        return { _ = try table.strategicMerge(patch, into: object, as: configMap) }
    },
    Load(testDescription: "server-side apply of a map") { count in
        let rules = ServerSideApply(table, kind: configMap)
        let call = ServerSideApply.WriteContext(
            manager: "m", subresource: "", hasStatus: false, now: "2024-01-01T00:00:00Z")
        let live: JSON = ["kind": "ConfigMap", "apiVersion": "v1", "data": map(keys(count))]
        let config: JSON = ["kind": "ConfigMap", "apiVersion": "v1", "data": map(keys(count, "a"))]
        return { _ = try rules.apply(config, to: live, ManagedFields(), call, force: true) }
    },
    Load(testDescription: "equality of objects in other orders") { count in
        let (left, right) = (map(keys(count)), map(keys(count).reversed()))
        return { if left != right { throw JSONError(message: "not equal", offset: 0) } }
    }
]

/// CPU seconds of this thread, the least of several runs.
private func cost(_ work: () throws -> Void) throws -> Double {
    func now() -> Double {
        var time = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }
    return try (0..<3).map { _ in
        let start = now()
        try work()
        return now() - start
    }.min() ?? 0
}

struct LinearCostTests {
    @Test(arguments: loads)
    fileprivate func `ten times the members cost about ten times the work`(load: Load) throws {
        let small = try cost(try load.prepare(1500))
        let large = try cost(try load.prepare(15_000))
        #expect(large < 40 * max(small, 0.0001), "\(load.testDescription): \(small) s, then \(large) s")
    }

    @Test func `comparing nested objects that differ inside costs no more with each level`() throws {
        func nested(_ depth: Int, _ leaf: JSON) -> JSON {
            (0..<depth).reduce(leaf) { tree, _ in ["a": tree, "b": 1] }
        }
        let (left, right) = (nested(18, 1), nested(18, 2))
        let (short, other) = (nested(9, 1), nested(9, 2))
        let small = try cost { for _ in 0..<20 where short == other { throw JSONError(message: "equal", offset: 0) } }
        let large = try cost { for _ in 0..<20 where left == right { throw JSONError(message: "equal", offset: 0) } }
        #expect(large < 20 * max(small, 0.0001), "\(small) s, then \(large) s")
    }
}
