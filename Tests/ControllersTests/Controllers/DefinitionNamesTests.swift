// Which definition of a group gets which names, and how it says so.
import API
import Controllers
import Testing

@Suite struct DefinitionNamesTests {
    private func definition(_ plural: String, kind: String, created: Int, status: JSON? = nil) -> DefinitionView {
        DefinitionView([
            "metadata": [
                "name": .string("\(plural).g"), "uid": .string(plural), "resourceVersion": "1",
                "creationTimestamp": .string("2026-01-01T00:00:0\(created)Z")
            ],
            "spec": [
                "group": "g",
                "names": [
                    "plural": .string(plural), "singular": .string(kind.lowercased()), "kind": .string(kind),
                    "listKind": .string(kind + "List")
                ]
            ], "status": status ?? [:]
        ])
    }

    private func status(_ change: Change?) -> JSON? {
        if case .patch(_, _, "status", .merge, let patch)? = change { patch["status"] } else { nil }
    }

    private func condition(_ status: JSON?, _ type: String) -> [String] {
        let found = status?["conditions"]?.elements.first { $0["type"]?.string == type }
        return ["status", "reason", "message"].compactMap { found?[$0]?.string }
    }

    @Test func `the older of two definitions gets the kind, the other says what is taken`() {
        let changes = DefinitionNamesPlan.changes(
            [definition("gadgets", kind: "Widget", created: 2), definition("widgets", kind: "Widget", created: 1)],
            now: 0)
        #expect(changes.count == 2)
        #expect(condition(status(changes.first), "Established").first == "True")
        #expect(
            condition(status(changes.last), "NamesAccepted") == [
                "False", "ListKindConflict", "\"WidgetList\" is already in use"
            ])
        #expect(status(changes.last)?["acceptedNames", "plural"] == "gadgets")
        #expect(status(changes.last)?["acceptedNames", "kind"] == "")
        #expect(
            condition(status(changes.last), "Established") == ["False", "NotAccepted", "not all names are accepted"])
    }

    @Test func `a definition that has its names changes nothing, and a freed name is taken`() throws {
        let first = try #require(DefinitionNamesPlan.changes([definition("a", kind: "A", created: 1)], now: 0).first)
        let settled = definition("a", kind: "A", created: 1, status: status(first))
        #expect(DefinitionNamesPlan.changes([settled], now: 9).isEmpty)
        let refused = definition(
            "b", kind: "A", created: 2, status: ["acceptedNames": ["plural": "b", "kind": ""]])
        let freed = DefinitionNamesPlan.changes([refused], now: 9)
        #expect(condition(status(freed.first), "Established").first == "True")
    }

    @Test func `a definition whose webhook has invalid authorities is not established until they are valid`() {
        var given = definition("a", kind: "A", created: 1)
        given.conversionWebhook = ["caBundle": "Cg=="]
        let refused = DefinitionNamesPlan.changes([given], now: 0) { $0["caBundle"] != "Cg==" }
        #expect(
            condition(status(refused.first), "Established") == [
                "False", "InvalidCABundle", "The conversion webhook CABundle is invalid"
            ])
        #expect(condition(status(refused.first), "NamesAccepted").first == "True")
        let mended = DefinitionNamesPlan.changes([given], now: 0) { _ in true }
        #expect(condition(status(mended.first), "Established").first == "True")
    }
}
