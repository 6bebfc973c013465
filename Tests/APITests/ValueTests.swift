import API
import Testing

@Suite struct QuantityTests {
    @Test(arguments: [
        ("1000m", "1"), ("1500m", "1500m"), ("0.5", "500m"), ("1000", "1k"), ("1024", "1024"), ("1024Ki", "1Mi"),
        ("1.5Gi", "1536Mi"),
        ("0", "0"), ("-1", "-1"), ("1e3", "1e3"), ("100M", "100M"), ("1Ki", "1Ki"), ("512", "512"),
        ("0.1Gi", "107374182400m"), ("+2", "2"),
        ("1n", "1n"), ("0.1n", "1n"), ("12E", "9223372036854775807"), ("1.0", "1"), ("2.50", "2500m"), (".5", "500m"),
        ("5.", "5")
    ])
    func `texts come into canonical form`(text: String, canonical: String) throws {
        #expect(try #require(Quantity(text)).text == canonical)
    }

    @Test(arguments: ["", "abc", "1.5.5", "1x", "1mm", "Ki", "1 Gi", "--1", "1e", "0x10", "1Kii"])
    func `a malformed quantity is refused`(text: String) { #expect(Quantity(text) == nil) }

    @Test(arguments: ["1e-9223372036854775808", "1E9223372036854775807", "1e-9223372036854775809"])
    func `an exponent at the end of the integers is refused`(text: String) { #expect(Quantity(text) == nil) }

    @Test func `amounts compare, add and round up`() throws {
        let half = try #require(Quantity("500m"))
        #expect(half + half == Quantity(1))
        #expect(half < Quantity(1) && Quantity(1) - half == half)
        #expect(half.value == 1 && half.milliValue == 500)
        #expect(try #require(Quantity("1Gi")).value == 1 << 30)
        #expect(try #require(Quantity("1.0001m")).milliValue == 2)
        #expect(Quantity(JSON.double(0.25))?.milliValue == 250)
    }
}

@Suite struct NamesTests {
    @Test func `good names pass`() {
        #expect(
            Names.dnsSubdomain("a.b-c.d0").isEmpty && Names.dnsLabel("0a").isEmpty && Names.dns1035Label("a0").isEmpty)
        #expect(
            Names.qualifiedName("example.com/My_name.x").isEmpty && Names.labelValue("").isEmpty
                && Names.labelValue("A_b.c").isEmpty)
        #expect(
            Names.configMapKey("a.b_C-1").isEmpty && Names.portName("http-2").isEmpty
                && Names.environmentVariable("A b.c").isEmpty)
    }

    @Test func `bad names are refused in upstream's words`() {
        let subdomain =
            "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is '[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')"
        #expect(Names.dnsSubdomain("Bad_Name") == [subdomain])
        #expect(Names.dnsSubdomain(String(repeating: "a", count: 254)) == ["must be no more than 253 characters"])
        #expect(Names.labelValue(String(repeating: "b", count: 64)) == ["must be no more than 63 bytes"])
        #expect(Names.qualifiedName("").contains("name part must be non-empty"))
        #expect(Names.portName("abcdefghijklmnopq") == ["must be no more than 15 characters"])
        #expect(Names.portNumber(70000) == ["must be between 1 and 65535, inclusive"])
        #expect(
            Names.dns1035Label("0a").count == 1 && Names.dnsLabel("a.b").count == 1
                && Names.pathSegment("a/b").count == 1)
    }
}

@Suite struct TimestampTests {
    @Test(arguments: [
        ("1970-01-01T00:00:00Z", 0), ("2024-02-29T12:30:15Z", 1_709_209_815),
        ("2000-01-01T02:00:00+02:00", 946_684_800),
        ("1969-12-31T23:59:59Z", -1), ("9999-12-31T23:59:59Z", 253_402_300_799),
        ("2020-01-01T00:00:00.5Z", 1_577_836_800.5)
    ])
    func `times are read`(text: String, seconds: Double) { #expect(Timestamp.parse(text) == seconds) }

    @Test(arguments: [
        "", "2020-01-01", "2020-13-01T00:00:00Z", "2020-02-30T00:00:00Z", "2020-01-01T24:00:00Z", "2020-01-01T00:00:00",
        "2020-01-01T00:00:00.Z"
    ])
    func `a malformed time is refused`(text: String) { #expect(Timestamp.parse(text) == nil) }

    @Test func `times are written`() {
        #expect(Timestamp.text(1_709_209_815.9) == "2024-02-29T12:30:15Z")
        #expect(Timestamp.microText(1_577_836_800.25) == "2020-01-01T00:00:00.250000Z")
        #expect(Timestamp.text(-1) == "1969-12-31T23:59:59Z")
    }

    @Test(arguments: [
        (0, "0s"), (119, "119s"), (120, "2m"), (200, "3m20s"), (660, "11m"), (10_800, "3h"), (12_000, "3h20m"),
        (100_000, "27h"),
        (200_000, "2d7h"), (800_000, "9d"), (70_000_000, "2y80d"), (300_000_000, "9y"), (-5, "<invalid>"), (-0.5, "0s")
    ])
    func `ages are short`(seconds: Double, text: String) { #expect(Timestamp.humanDuration(seconds) == text) }
}

@Suite struct AddressTests {
    @Test(arguments: [
        ("10.0.0.1", "10.0.0.1"), ("::1", "::1"), ("2001:DB8:0:0:1:0:0:1", "2001:db8::1:0:0:1"),
        ("::ffff:1.2.3.4", "1.2.3.4"), ("::", "::"),
        ("fe80::1", "fe80::1"), ("1:2:3:4:5:6:7:8", "1:2:3:4:5:6:7:8"), ("0.0.0.0", "0.0.0.0"),
        ("::ffff:0102:0304", "1.2.3.4"), ("::1.2.3.4", "::102:304"), ("64:ff9b::192.0.2.33", "64:ff9b::c000:221"),
        ("1:2:3:4:5:6:7::", "1:2:3:4:5:6:7:0"), ("::2:3:4:5:6:7:8", "0:2:3:4:5:6:7:8"),
        ("1:0:0:2:0:0:0:3", "1:0:0:2::3"), ("0:0:1::", "0:0:1::")
    ])
    func `addresses are read and written`(text: String, canonical: String) {
        #expect(IPAddress(text)?.description == canonical)
    }

    @Test(arguments: [
        "", "1.2.3", "1.2.3.4.5", "256.1.1.1", "01.2.3.4", ":::", "1::2::3", "12345::", "1:2:3:4:5:6:7:8:9", "x",
        "1.2.3.4/8", "1.2.3.", "1..2.3", "1.2.3.4 ", "+1.2.3.4", "1:", ":1::", "1:2", "::1:2:3:4:5:6:7:8", "::g",
        "1.2.3.4::1", "::1.2.3.4:5", "1:2:3:4:5:6:7:1.2.3.4", "::1.2.3", "fe80::1%eth0", "::١"
    ])
    func `a malformed address is refused`(text: String) { #expect(IPAddress(text) == nil) }

    @Test func `ranges contain, number and refuse`() throws {
        let range = try #require(CIDR("10.96.0.0/16"))
        #expect(range.size == 65536)
        #expect(range.address(at: 10)?.description == "10.96.0.10")
        #expect(range.address(at: 65536) == nil)
        #expect(range.offset(of: try #require(IPAddress("10.96.1.2"))) == 258)
        let (inside, outside) = (try #require(IPAddress("10.96.255.255")), try #require(IPAddress("10.97.0.0")))
        #expect(range.contains(inside) && !range.contains(outside))
        #expect(try #require(CIDR("10.96.3.4/12")).description == "10.96.0.0/12")
        #expect(CIDR("10.0.0.0/33") == nil && CIDR("10.0.0.0") == nil && CIDR("x/8") == nil)
        #expect(try #require(CIDR("10.0.0.0/8")).overlaps(try #require(CIDR("10.1.0.0/16"))))
        #expect(try #require(CIDR("fd00::/64")).address(at: 1)?.description == "fd00::1")
    }

    @Test(arguments: ["10.0.0.255", "255.255.255.255", "::1", "fd00::ffff:0:0", "ffff::"])
    func `an address is a number of its family`(_ text: String) throws {
        let address = try #require(IPAddress(text))
        #expect(IPAddress(address.family, number: address.number) == address)
        #expect(IPAddress(.v4, number: 1 << 32) == nil)
    }

    @Test(arguments: ["10.0.0.255", "255.255.255.255", "::1", "fd00::ffff:0:0", "ffff::", "1:2:3:4:5:6:7:8"])
    func `an address has 4 or 16 bytes in network order`(_ text: String) throws {
        let address = try #require(IPAddress(text))
        #expect(IPAddress(bytes: address.bytes) == address)
        #expect(address.bytes.count == (text.contains(":") ? 16 : 4))
        #expect(address.bytes.first == UInt8(truncatingIfNeeded: address.number >> UInt128(address.family.bits - 8)))
        #expect(IPAddress(bytes: [1, 2, 3]) == nil)
    }

    @Test func `addresses are ordered by family and number`() {
        let texts = ["9.0.0.0", "10.0.0.0", "::1", "1::", "ffff::"]
        #expect(texts.reversed().compactMap { IPAddress($0) }.sorted().map(\.description) == texts)
    }

    @Test(arguments: [
        ("127.9.9.9", "loopback"), ("::1", "loopback"), ("169.254.1.1", "link"), ("febf::1", "link"),
        ("224.0.0.9", "multicast local"), ("224.0.1.9", "multicast"), ("ff02::1", "multicast local"),
        ("ff05::1", "multicast"), ("::", "unspecified"), ("0.0.0.0", "unspecified"), ("10.0.0.1", ""), ("::2", ""),
        ("fec0::1", "")
    ])
    func `addresses with a meaning of their own are known`(_ text: String, _ kinds: String) throws {
        let address = try #require(IPAddress(text))
        let found = [
            (address.isLoopback, "loopback"), (address.isLinkLocal, "link"), (address.isMulticast, "multicast"),
            (address.isLinkLocalMulticast, "local"), (address.isUnspecified, "unspecified")
        ]
        #expect(found.filter(\.0).map(\.1).joined(separator: " ") == kinds)
    }

    @Test func `a range has no prefix of the other family, and none that is longer than its addresses`() throws {
        for text in ["::ffff:10.0.0.0/104", "::ffff:10.0.0.0/24", "10.0.0.0/", "10.0.0.0/-1", "fd00::/129", "/8"] {
            #expect(CIDR(text) == nil, "\(text)")
        }
        let address = try #require(IPAddress("fd00::12"))
        #expect(CIDR(address).description == "fd00::12/128" && CIDR(address).isSingleAddress)
        #expect(CIDR(address, prefix: 129) == nil && CIDR(address, clamping: 0).contains(address))
        #expect(CIDR("10.1.2.3/8") == CIDR("10.0.0.0/8"))
        #expect(CIDR("fd00::/56")?.offset(of: address) == 18)
        #expect(CIDR("::/0")?.offset(of: address) == nil)
    }

    @Test func `ranges of two families are read from one text`() {
        #expect(CIDR.list("10.0.0.0/8,fd00::/64")?.map(\.family) == [.v4, .v6])
        #expect(CIDR.list("10.0.0.0/8,") == nil && CIDR.list("") == nil)
        #expect("fd00::1".bracketed == "[fd00::1]" && "[fd00::1]".bracketed == "[fd00::1]" && "m1".bracketed == "m1")
    }

    @Test func `base64 is strict`() throws {
        #expect(Base64.encode(Array("any carnal pleas".utf8)) == "YW55IGNhcm5hbCBwbGVhcw==")
        #expect(try Base64.decode("YW55\nIGM=") == Array("any c".utf8))
        for text in ["*", "YQ", "YQ=", "Y===", "YQ==YQ=="] {
            #expect(throws: Base64Error.self) { try Base64.decode(text) }
        }
        for (text, offset) in [("s", 0), ("YWJjZ", 4), ("YQ=", 3), ("YW*j", 2)] {
            let error = #expect(throws: Base64Error.self) { try Base64.decode(text) }
            #expect(error?.offset == offset)
        }
    }
}

@Suite struct StatusTests {
    @Test func `refusals look as upstream's`() {
        let missing = Status.notFound(.deployments, "zz")
        #expect(
            missing.status.text
                == #"{"kind":"Status","apiVersion":"v1","metadata":{},"status":"Failure","message":"deployments.apps \"zz\" not found","reason":"NotFound","details":{"name":"zz","group":"apps","kind":"deployments"},"code":404}"#
        )
        let cause = StatusCause(
            reason: "FieldValueInvalid", message: "Invalid value: 9: field is immutable", field: "spec.completions")
        #expect(
            Status.invalid(GroupVersionKind("batch", "v1", "Job"), "j", [cause]).message
                == "Job.batch \"j\" is invalid: spec.completions: Invalid value: 9: field is immutable")
        #expect(
            Status.invalid(
                GroupVersionKind("", "v1", "Pod"), "p", [cause, StatusCause(reason: "x", message: "b", field: "a")]
            ).message
                == "Pod \"p\" is invalid: [spec.completions: Invalid value: 9: field is immutable, a: b]")
        #expect(Status.tooLarge(limitBytes: 3_145_728).message == "Request entity too large: limit is 3145728")
        #expect(
            Status.unparsable(wanted: "ConfigMap", JSONError(message: "m", offset: 0), body: Array("[]".utf8)).message
                .hasSuffix("m (5b5d)"))
        #expect(Status.resourceVersionTooLarge("9", current: "1").code == 504)
    }
}
