// Selectors of devices: the variable `device`, and what Kubernetes refuses.
import API
import CEL
import Testing

@Suite struct DeviceTests {
    private func device() throws -> CELDevice {
        try CELDevice(
            driver: "dra.example.com", allowsMultipleAllocations: true,
            attributes: [
                "name": ["string": "fish"], "count": ["int": 3], "fast": ["bool": true],
                "other.example.com/driver": ["version": "1.2.3"]
            ], capacity: ["memory": ["value": "2Gi"]])
    }

    @Test(
        arguments: [
            ("device.driver == 'dra.example.com'", true),
            ("device.allowMultipleAllocations", true),
            (
                "device.attributes['dra.example.com'].name == 'fish' && device.attributes['dra.example.com'].count > 2",
                true
            ),
            ("device.attributes['dra.example.com'].fast", true),
            ("device.attributes['other.example.com'].driver.isGreaterThan(semver('1.10.0'))", false),
            ("device.capacity['dra.example.com'].memory.isGreaterThan(quantity('1Gi'))", true),
            ("'no.example.com' in device.attributes", false),
            ("'name' in device.attributes['no.example.com']", false),
            ("cel.bind(dra, device.attributes['dra.example.com'], dra.fast && dra.name.startsWith('f'))", true)
        ]) func `selectors read attributes and capacities by their domain`(_ text: String, _ expected: Bool) throws
    {
        let answer = try CELDeviceSelector(text).matches(device())
        #expect(try answer.result.get() == expected)
    }

    @Test func `an attribute that is missing fails, and so does one that is no condition`() throws {
        for (text, message) in [
            ("device.attributes['no.example.com'].name", "no such key: name"),
            ("device.attributes['dra.example.com'].name", "CEL result of type string could not be converted to bool")
        ] {
            let answer = try CELDeviceSelector(text).matches(device()).result
            #expect(throws: CELFailure(message)) { try answer.get() }
        }
    }

    @Test func `texts that are no conditions do not compile, and costly ones are known`() throws {
        #expect(throws: CELDeviceSelector.CompileError.self) { try CELDeviceSelector("device.nothing") }
        do {
            _ = try CELDeviceSelector("1")
            Issue.record("a number selects nothing")
        } catch { #expect(error.message == "must evaluate to bool or the unknown type, not int") }
        #expect(try !CELDeviceSelector("device.attributes['a.b'].name.matches('[a-z]+')").isTooComplex)
        let loops =
            "device.attributes.all(a, device.attributes.all(b, device.attributes.all(c, device.attributes.all(d, a == b))))"
        #expect(try CELDeviceSelector(loops).isTooComplex)
    }
}
