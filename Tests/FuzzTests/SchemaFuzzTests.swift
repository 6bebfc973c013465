// Definitions of custom resources in which parts were exchanged at random. Each is refused with reasons, or its schema
// compiles, and then objects can be brought into its form and checked: in bounded time, with the same result twice.
import API
import Kinds
import Objects
import Testing

/// Schemas that use every member which Kubernetes knows.
private let schemas: [JSON] = [
    [
        "type": "object", "required": ["spec"],
        "properties": [
            "spec": [
                "type": "object", "default": ["size": 1], "minProperties": 1, "maxProperties": 9,
                "properties": [
                    "size": ["type": "integer", "format": "int32", "minimum": 0, "maximum": 9, "default": 3],
                    "name": ["type": "string", "pattern": "^[a-z]+(-[a-z]+)*$", "minLength": 1, "maxLength": 20],
                    "kind": ["type": "string", "enum": ["a", "b"], "nullable": true],
                    "port": ["x-kubernetes-int-or-string": true, "anyOf": [["type": "integer"], ["type": "string"]]]
                ],
                "x-kubernetes-validations": [
                    ["rule": "!has(self.size) || self.size < 8", "message": "too large"],
                    [
                        "rule": "!has(oldSelf.name) || self.name == oldSelf.name",
                        "messageExpression": "'no ' + self.name"
                    ]
                ]
            ]
        ]
    ],
    [
        "type": "object", "x-kubernetes-preserve-unknown-fields": true,
        "properties": [
            "list": [
                "type": "array", "maxItems": 5, "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["k"],
                "items": [
                    "type": "object", "required": ["k"],
                    "properties": ["k": ["type": "string", "maxLength": 5], "v": ["type": "number", "multipleOf": 0.5]]
                ]
            ],
            "set": ["type": "array", "x-kubernetes-list-type": "set", "items": ["type": "string", "format": "ipv4"]],
            "map": ["type": "object", "additionalProperties": ["type": "boolean"], "x-kubernetes-map-type": "atomic"],
            "inner": [
                "type": "object", "x-kubernetes-embedded-resource": true, "x-kubernetes-preserve-unknown-fields": true
            ],
            "choice": [
                "type": "object", "properties": ["a": ["type": "string"], "b": ["type": "string"]],
                "oneOf": [["required": ["a"]], ["required": ["b"]]], "not": ["required": ["c"]],
                "allOf": [["maxProperties": 1]]
            ]
        ]
    ]
]

private let objects: [JSON] = [
    ["spec": ["size": 9, "name": "a-b", "kind": nil, "port": "x", "other": 1]],
    [
        "list": [["k": "a", "v": 1.5], ["k": "a"], nil], "set": ["1.2.3.4", "x"], "map": ["a": true, "b": 1],
        "inner": ["apiVersion": "v1", "kind": "Pod", "metadata": ["name": "A_", "x": 1], "spec": [:]],
        "choice": ["a": "", "b": nil]
    ],
    ["spec": [], "list": [:], "metadata": ["name": "n"]]
]

private let awkward: [JSON] = [
    nil, true, false, 0, -1, .int(.max), .double(1e300), "", "object", "array", "(", "a{1,1000}", "self", [], [:],
    [[]], ["type": "object"], "x-kubernetes-validations"
]

extension Mutator {
    /// A part of the tree.
    fileprivate mutating func part(of tree: JSON) -> JSON {
        var tree = tree
        while Int.random(in: 0..<4, using: &self) > 0 {
            let inner = tree.object?.members.map(\.value) ?? tree.elements
            guard let next = inner.randomElement(using: &self) else { return tree }
            tree = next
        }
        return tree
    }

    /// The tree with one part exchanged, doubled under another name, or removed.
    fileprivate mutating func exchanged(_ tree: JSON, _ others: [JSON]) -> JSON {
        let goesOn = Int.random(in: 0..<5, using: &self) > 0
        switch tree {
        case .object(let object) where goesOn && !object.isEmpty:
            var members = object.members
            let at = Int.random(in: members.indices, using: &self)
            switch Int.random(in: 0..<12, using: &self) {
            case 0: members.remove(at: at)
            case 1:
                let names = part(of: others.randomElement(using: &self) ?? nil).object?.members.map(\.key) ?? []
                let name = names.randomElement(using: &self) ?? "x"
                if object[name] == nil { members[at].key = name }
            default: members[at].value = exchanged(members[at].value, others)
            }
            return .object(JSONObject(uniqueMembers: members))
        case .array(var values) where goesOn && !values.isEmpty:
            let at = Int.random(in: values.indices, using: &self)
            values[at] = exchanged(values[at], others)
            return .array(values)
        default:
            return Bool.random(using: &self)
                ? awkward.randomElement(using: &self) ?? nil : part(of: others.randomElement(using: &self) ?? nil)
        }
    }
}

@Suite struct SchemaFuzzTests {
    private let table = SchemaTable()
    private let language = SchemaExpressions()
    private let kind = GroupVersionKind("apiextensions.k8s.io", "v1", "CustomResourceDefinition")

    private func definition(_ schema: JSON) -> JSON {
        [
            "kind": "CustomResourceDefinition", "apiVersion": "apiextensions.k8s.io/v1", "metadata": ["name": "as.b.c"],
            "spec": [
                "group": "b.c", "scope": "Namespaced", "names": ["plural": "as", "kind": "A"],
                "versions": [
                    ["name": "v1", "served": true, "storage": true, "schema": ["openAPIV3Schema": schema]]
                ]
            ],
            "status": ["storedVersions": ["v1"]]
        ]
    }

    /// The schema when the definition is accepted.
    private func accepted(_ schema: JSON) -> JSON? {
        do throws(DecodeError) {
            var object = try table.check(definition(schema), as: kind).object
            table.applyDefaults(&object, as: kind)
            var issues = Issues()
            CustomResourceDefinitionKind(language: language).check(object, &issues)
            return issues.isEmpty ? object["spec", "versions"]?[0]?["schema", "openAPIV3Schema"] : nil
        } catch {
            return nil
        }
    }

    @Test func `definitions with exchanged parts`() throws {
        var count = 0
        for seed in seeds(count: 3_000) {
            var mutator = Mutator(seed: UInt64(seed))
            var tree = schemas.randomElement(using: &mutator) ?? nil
            for _ in 0..<Int.random(in: 1...3, using: &mutator) { tree = mutator.exchanged(tree, schemas) }
            guard let schema = accepted(tree) else { continue }
            count += 1
            let compiled = StructuralSchema(schema, language, isRoot: true)
            for object in objects {
                let given = mutator.exchanged(object, objects)
                var first = ObjectNormalizer(table)
                let normal = first.normalize(given, compiled)
                var second = ObjectNormalizer(table)
                #expect(second.normalize(normal, compiled) == normal, "SEED=\(seed) \(tree.text) \(given.text)")
                var values = ValueCheck()
                values.check(normal, compiled, old: object)
                var structure = StructureCheck()
                structure.validateListTypes(normal, compiled)
                structure.rules(normal, compiled, old: object)
                #expect(values.isComplete, "SEED=\(seed)")
            }
        }
        #expect(count > 300, "too few definitions are accepted: \(count)")
    }
}
