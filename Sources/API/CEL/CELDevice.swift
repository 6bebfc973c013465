// CEL device selectors of `ResourceClaim` and `DeviceClass`. They have one variable, `device`, whose attributes and
// capacities are grouped by domain. The API server validates selectors, and the scheduler evaluates them. No I/O.
import API

/// A device in the form in which selectors see it: the value of the variable `device`.
package struct CELDevice: Sendable {
    fileprivate let value: CELValue

    /// `attributes` and `capacity` have the format of a ResourceSlice. A name without a domain gets the driver's name
    /// as its domain.
    package init(
        driver: String, allowsMultipleAllocations: Bool, attributes: JSON?, capacity: JSON?
    ) throws(CELFailure) {
        var attributeValues: [(String, CELValue)] = []
        for member in attributes?.object?.members ?? [] {
            do throws(CELFailure) { attributeValues.append((member.key, try Self.attributeValue(member.value))) } catch
            {
                throw CELFailure("attribute \(member.key): \(error.message)")
            }
        }
        var capacityValues: [(String, CELValue)] = []
        for member in capacity?.object?.members ?? [] {
            capacityValues.append((member.key, .quantity(Quantity(member.value["value"]) ?? .zero)))
        }
        var device = CELEntries()
        try device.set(.string("driver"), .string(driver))
        try device.set(.string("allowMultipleAllocations"), .bool(allowsMultipleAllocations))
        try device.set(.string("attributes"), Self.groupedByDomain(attributeValues, driver))
        try device.set(.string("capacity"), Self.groupedByDomain(capacityValues, driver))
        // `CELEntries` holds the keys and values of a map that is built in code instead of read from JSON.
        value = .map(.entries(device))
    }

    private static func attributeValue(_ value: JSON) throws(CELFailure) -> CELValue {
        if let number = value["int"]?.int { return .int(number) }
        if let flag = value["bool"]?.bool { return .bool(flag) }
        if let text = value["string"]?.string { return .string(text) }
        guard let text = value["version"]?.string else { throw CELFailure("unsupported attribute value") }
        do throws(CELFailure) { return .version(try SemanticVersion(text)) } catch {
            throw CELFailure("parse semantic version: \(error.message)")
        }
    }

    /// Groups values by the domain in their names. Looking up a domain that the device does not have gives an empty
    /// map, so that an expression need not check for it.
    private static func groupedByDomain(_ values: [(String, CELValue)], _ driver: String) throws(CELFailure) -> CELValue
    {
        var domains: [String: CELEntries] = [:]
        for (name, value) in values {
            let parts = name.split(byte: "/", maxSplits: 1).map(String.init)
            let (domain, id) = parts.count == 2 ? (parts[0], parts[1]) : (driver, name)
            var entries = domains[domain] ?? CELEntries()
            try entries.set(.string(id), value)
            domains[domain] = entries
        }
        var result = CELEntries(defaultValue: .map(.entries(CELEntries())))
        for (domain, entries) in domains.sorted(by: { $0.key < $1.key }) {
            try result.set(.string(domain), .map(.entries(entries)))
        }
        return .map(.entries(result))
    }
}

/// A compiled selector.
package struct CELDeviceSelector: Sendable {
    /// Kubernetes' cost limit for one evaluation, and for the estimated cost of a new expression.
    package static let costMax: UInt64 = 1_000_000
    private let program: CELProgram

    /// The reason why a selector is invalid, worded as in Kubernetes.
    package struct CompileError: Error, Sendable, Hashable {
        package let message: String
    }

    private static let environment: CELEnvironment = {
        // The size limits are Kubernetes' and feed the cost estimate: at most 32 attributes or capacities, 64 bytes per
        // attribute value, and 63 per driver name.
        func mapByDomain(_ value: CELSchema) -> CELSchema { .map(.map(value, sizeMax: 32), sizeMax: 32) }
        // The first two arguments are the shape of the JSON data and its CEL type.
        let attribute = CELSchema(.dynamic, .dynamic, sizeMax: 64)
        let quantity = CELSchema(type: .object("kubernetes.Quantity"))
        let device = CELSchema.object(
            "kubernetes.DRADevice",
            [
                .init(name: "driver", schema: CELSchema(.string, .string, sizeMax: 63)),
                .init(name: "allowMultipleAllocations", schema: .bool),
                .init(name: "attributes", schema: mapByDomain(attribute)),
                .init(name: "capacity", schema: mapByDomain(quantity))
            ])
        // `bindings` enables the macro `cel.bind`.
        return CELEnvironment.kubernetes.extended(bindings: true).declaring("device", device)
    }()

    package init(_ text: String) throws(CompileError) {
        do throws(CELCompileError) { program = try Self.environment.compile(text) } catch {
            throw CompileError(message: error.detail)
        }
        guard program.type == .bool || program.type == .dynamic else {
            throw CompileError(message: "must evaluate to bool or the unknown type, not \(program.type.declaredName)")
        }
    }

    /// Whether the estimated cost exceeds the limit. The API server rejects such a selector when it is new.
    package var isTooComplex: Bool { program.cost.max > Self.costMax }

    package func matches(_ device: CELDevice) -> (result: Result<Bool, CELFailure>, cost: UInt64) {
        let outcome = program.evaluate(["device": .value(device.value)], costMax: Self.costMax)
        switch outcome.result {
        case .success(.bool(let isMatch)): return (.success(isMatch), outcome.cost)
        case .success(let value):
            let type = value.runtimeType.declaredName
            return (.failure(CELFailure("CEL result of type \(type) could not be converted to bool")), outcome.cost)
        case .failure(let failure): return (.failure(failure), outcome.cost)
        }
    }
}
