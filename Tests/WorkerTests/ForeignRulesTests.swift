// The worker's tables on a real kernel, beside rules and programs of other versions of nftables.
import API
import CLinux
import Glibc
import KernelNetwork
import Logging
import NetworkAgents
import ServiceRules
import System
import Testing

/// Runs the program `nft` in the caller's network namespace, as another program on the node would.
@discardableResult func runNft(_ script: String) throws -> String {
    let result = try Subprocess.runWithInput(
        ["nft", "-f", "/dev/stdin"], input: Array(script.utf8), variables: [:], timeoutSeconds: 120)
    try #require(result.status == 0, "\(result.errors)")
    return String(decoding: result.output, as: UTF8.self)
}

@Suite(.serialized, .enabled(if: canMakeNamespaces, "needs root and ip"))
struct ForeignRulesTests {
    /// Sends what nft 1.1.3 sends for `add set inet other addresses { type ipv4_addr; }`. libnftables up to 1.1.1
    /// crashes when it reads the set's user data.
    private static func addSetOfNewerVersion() throws {
        var batch = RuleBatch(table: "other")
        batch.append(NFT_MSG_NEWTABLE, family: 1) { $0.text(NFTA_TABLE_NAME.rawValue, "other") }
        batch.append(NFT_MSG_NEWSET, family: 1) {
            $0.text(NFTA_SET_TABLE.rawValue, "other")
            $0.text(NFTA_SET_NAME.rawValue, "addresses")
            $0.number(NFTA_SET_KEY_TYPE.rawValue, 7)
            $0.number(NFTA_SET_KEY_LEN.rawValue, 4)
            $0.number(NFTA_SET_ID.rawValue, 1)
            $0.attribute(NFTA_SET_USERDATA.rawValue, [0, 4, 2, 0, 0, 0, 3, 8, 0, 4, 4, 0, 0, 0, 1, 0])
        }
        try commit(batch)
    }

    private static func commit(_ unfinished: RuleBatch) throws {
        var batch = unfinished
        let (bytes, last) = batch.finish()
        try NetfilterSocket().commit(bytes, last: last)
    }

    @Test func `host ports are written, adopted and repaired beside a set of a newer nft`() throws {
        let node = try TestNode(pods: ["10.244.1.2"])
        let server = try node.serve(.pod("10.244.1.2"), "0.0.0.0", 8080, as: "pod")
        let port = try #require(
            HostPortRule(transport: "tcp", hostAddress: "", hostPort: 80, podAddress: "10.244.1.2", podPort: 8080))
        try node.inside {
            try Self.addSetOfNewerVersion()
            try KeptTables().load(HostPortScript.text([port]))
            let (next, reader) = (KeptTables(), try RuleReader())
            try next.adopt(TableID(.v4, HostPortScript.table))
            try NFTables().remove { $0.name.hasPrefix("tern-") }
            #expect(try reader.tables().map(\.name) == ["other"])
            #expect(try next.repair(reader).map(\.name) == [HostPortScript.table])
        }
        #expect(try node.ask(.outside, TestNode.address, 80) == "pod \(TestNode.outside)")
        withExtendedLifetime(server) {}
    }

    @Test func `a script makes the same tables as with nft, also with large sets and a device`() throws {
        let ranges = (0..<400).map { "10.\($0 / 100).\($0 % 100 * 2).0/24" } + ["224.0.0.0/3"]
        let script =
            NetworkAgent.tunnelScript(Set((0..<3000).map { IPAddress(v4: 0x0a00_0000 + $0) }), .v4) + """
                table ip6 gone {}
                delete table ip6 gone
                table ip ranges {
                  set some { type ipv4_addr; flags interval; elements = { \(ranges.joined(separator: ", ")) }; }
                  set whole { type ipv4_addr; flags interval; elements = { 0.0.0.0/0 }; }
                  chain next { ip saddr @some ip daddr { 1.0.0.0/24, 1.0.1.0/24, 2.0.0.1 } drop; }
                  chain first { ip saddr vmap { 10.0.0.1 : goto next, 10.0.0.2 : accept }; }
                }
                table netdev cut {
                  set names { type ifname; elements = { "eth0" }; }
                  chain arriving { type filter hook ingress device "eth0" priority 0; meta iifname @names drop; }
                }

                """
        let listings = try [true, false].map { isOwn in
            try TestNode(pods: []).inside { () throws -> String in
                try runNft("add table ip6 gone")
                if isOwn { try NFTables().run(script, device: "eth0") } else { try runNft(script) }
                return try runNft("list ruleset")
            }
        }
        #expect(listings[0] == listings[1] && listings[0].contains("10.0.11.183"))
    }

    @Test func `a script that is refused names the cause and changes no table`() throws {
        try TestNode(pods: []).inside {
            let (tables, good) = (KeptTables(), NetworkAgent.tunnelScript([], .v4))
            try tables.load(good)
            let before = try runNft("list ruleset")
            #expect(throws: NFTablesError.self) { try tables.load(good + "add rule ip tern-tunnel input nonsense\n") }
            #expect(tables.failures[TableID(.v4, "tern-tunnel")]?.contains("syntax error") == true)
            #expect(try runNft("list ruleset") == before)
        }
    }

    @Test func `no key of the table for Services has a part without a size, on which nft 1.0.2 aborts`() throws {
        let place = try Sample.place()
        let declarations = try TestNode(pods: []).inside { () throws -> [[UInt8]] in
            try RuleKeeper(place: place, logger: Logger(label: "test")).apply(ServiceState(), changed: [])
            return try RuleReader().list(NFT_MSG_GETSET, AF_INET, into: [[UInt8]]()) { $0.append(Array($1)) }
        }
        let header: [UInt8] = [8, 0, UInt8(NFTA_SET_KEY_TYPE.rawValue), 0]
        let integer: UInt32 = 4
        #expect(declarations.count > ServiceMap.allCases.count)
        for bytes in declarations {
            let at = try #require(stride(from: 0, to: bytes.count, by: 4).first { bytes[$0...].starts(with: header) })
            let key = bytes[(at + 4)..<(at + 8)].reduce(UInt32(0)) { $0 << 8 | UInt32($1) }
            #expect((0..<5).allSatisfy { (part: UInt32) in (key >> (6 * part)) & 63 != integer })
        }
    }

    @Test func `a list that a transaction interrupts is read again`() throws {
        try TestNode(pods: []).inside {
            let rules = (1...2000).map { "add rule ip own second tcp dport \($0) drop\n" }.joined()
            try runNft("table ip own { chain first { drop; }; chain second { }; }\n" + rules)
            var isChanged = false
            let chains = try RuleReader().list(NFT_MSG_GETRULE, AF_INET, into: [Bool]()) { areFirst, rule in
                areFirst.append(String(decoding: rule, as: UTF8.self).contains("first"))
                guard !isChanged else { return }
                isChanged = true
                #expect(throws: Never.self) { try runNft("flush chain ip own first") }
            }
            #expect(chains.count == 2000 && !chains.contains(true))
        }
    }
}
