// Tables that are written from stored bytes, compared with those that are built from whole trees.
import API
import APIServer
import KVCore
import NIOCore
import Objects
import Raft
import Testing

@Suite struct StoredTableTests {
    private static let now: Double = 1_800_000_000
    private static let texts: [JSON] = [
        "", "web", "a[b]", "<é&\u{2028}>\n\\", ",\"managedFields\":[", "2027-01-15T07:00:00Z", "Completed"
    ]

    /// An object with the fields that the cells of a pod read, each of them absent in some objects.
    private static func object(_ number: Int, using generator: inout SeededGenerator) -> JSON {
        func any(_ values: [JSON]) -> JSON { values[Int.random(in: 0..<values.count, using: &generator)] }
        func some(_ members: JSONObject) -> JSON {
            .object(JSONObject(uniqueMembers: members.filter { _ in Int.random(in: 0..<4, using: &generator) > 0 }))
        }
        func status() -> JSON {
            let end: JSON = some(["exitCode": any([0, 1]), "reason": any(texts), "finishedAt": any(texts)])
            let state: JSON = any([["running": [:]], ["waiting": ["reason": any(texts)]], ["terminated": end]])
            return some([
                "name": "c", "ready": any([true, false]), "restartCount": any([0, 1, 12]), "state": state,
                "lastState": ["terminated": end]
            ])
        }
        let owner: JSON = ["manager": any(texts), "fieldsV1": ["f:spec": ["k:{\"name\":\"c\"}": [:]]]]
        var metadata: JSON = some([
            "namespace": "default", "creationTimestamp": any(texts), "deletionTimestamp": any([.null, .null, "x"]),
            "labels": some(["app": any(texts), "managedFields": "["]), "annotations": some(["note": any(texts)]),
            "ownerReferences": [["name": any(texts)]], "finalizers": ["a", "managedFields"], "managedFields": [owner]
        ])
        metadata["name"] = .string("p\(number)")
        let spec: JSON = some([
            "containers": [["name": "c", "image": any(texts)]], "nodeName": any(texts), "replicas": any([1, 12, 1.5]),
            "initContainers": [some(["name": "c", "restartPolicy": "Always"])],
            "readinessGates": [["conditionType": "Ready"]], "managedFields": [1],
            "filler": .string(String(repeating: "x", count: number % 9 == 0 ? 3000 : 0))
        ])
        let state: JSON = some([
            "phase": any(["Running", "Pending", "Failed", "Succeeded"]), "podIP": any(texts),
            "conditions": [["type": any(["Ready", "Initialized"]), "status": "True"]],
            "containerStatuses": [status(), status()], "initContainerStatuses": any([[], [], [status()]])
        ])
        var object: JSON = some(["spec": spec, "status": state])
        object["metadata"] = metadata
        return object
    }

    /// The large objects are compressed.
    private static func objects(_ count: Int, seed: UInt64) -> [StoredObject] {
        var generator: SeededGenerator = SeededGenerator(seed: seed)
        return (0..<count).compactMap { (number: Int) -> StoredObject? in
            let value: [UInt8] = StoredObject.encode(object(number, using: &generator))
            return StoredObject(StoredObject.compressed(value), revision: Revision(Int64(number + 1)))
        }
    }

    private static func plainTable(_ objects: [StoredObject], _ resource: ResourceSchema, _ rows: RowObject) -> [UInt8]
    {
        let tableRows: [JSON] = objects.map { (object: StoredObject) -> JSON in
            let tree: JSON = object.tree(resource) ?? .null
            let row: TableRow = SchemaTable.standard.tableRow(tree, of: resource, now: now)
            let partial: JSON = [
                "kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": tree["metadata"] ?? [:]
            ]
            var json: JSON = ["cells": .array(row.cells)]
            if !row.conditions.isEmpty { json["conditions"] = .array(row.conditions) }
            json["object"] = .some(rows == .object ? tree : rows == .metadata ? partial : JSON.null)
            return json
        }
        let table: JSON = [
            "kind": "Table", "apiVersion": "meta.k8s.io/v1", "metadata": ["resourceVersion": "7"],
            "columnDefinitions": SchemaTable.standard.columnDefinitions(resource), "rows": .array(tableRows)
        ]
        return table.serialized() + [UInt8(ascii: "\n")]
    }

    private static func table(_ objects: [StoredObject], _ resource: ResourceSchema, _ rows: RowObject) -> [UInt8]? {
        let table: StoredTable = StoredTable(resource, in: .standard, version: "v1", rows: rows, now: now)
        return table.list(objects, metadata: ["resourceVersion": "7"]).map { Array($0.readableBytesView) }
    }

    @Test(arguments: [0, 1, 7, 250, 503]) func `a Table of pods equals the one from whole trees`(count: Int) throws {
        let pods: ResourceSchema = try #require(SchemaTable.standard.resource(.pods))
        let objects: [StoredObject] = Self.objects(count, seed: UInt64(count))
        #expect(objects.count == count)
        for rows in [RowObject.none, .metadata, .object] {
            let isEqual: Bool = Self.table(objects, pods, rows) == Self.plainTable(objects, pods, rows)
            #expect(isEqual, "\(count) pods, \(rows)")
        }
    }

    @Test func `a Table of each built-in kind equals the one from whole trees`() {
        let objects: [StoredObject] = Self.objects(20, seed: 1)
        for resource in SchemaTable.standard.resources where resource.isServedAsStored(objects[0]) {
            let isEqual: Bool =
                Self.table(objects, resource, .metadata) == Self.plainTable(objects, resource, .metadata)
            #expect(isEqual, "\(resource.resource)")
        }
    }

    @Test func `a damaged object gives no Table`() throws {
        let pods: ResourceSchema = try #require(SchemaTable.standard.resource(.pods))
        let value: [UInt8] = StoredObject.encode(["metadata": ["name": "p"], "spec": ["nodeName": "w1"]])
        let damaged: StoredObject = try #require(StoredObject(Array(value.dropLast(3)), revision: Revision(1)))
        #expect(Self.table(Self.objects(20, seed: 1) + [damaged], pods, .metadata) == nil)
    }
}
