// Checks the parts of a pod's status that report on devices: the claims that were made for the pod, and the health of
// its containers' devices. Each must refer to something in the pod's spec.
import API
import Objects

enum PodDeviceStatusValidation {
    private static let messageBytesMax: Int = 1024

    static func validateClaims(of pod: JSON, _ issues: inout Issues) {
        let spec: JSON = pod["spec"] ?? [:]
        var seen: Set<String> = []
        for (index, claim) in (pod["status", "resourceClaimStatuses"]?.elements ?? []).enumerated() {
            let path: FieldPath = FieldPath("status.resourceClaimStatuses")[index]
            let name: String = claim[text: "name"]
            if !spec[list: "resourceClaims"].contains(where: { $0[text: "name"] == name }) {
                issues.invalid(path["name"], .string(name), "must match the name of an entry in `spec.resourceClaims`")
            }
            if !seen.insert(name).inserted { issues.duplicate(path["name"], .string(name)) }
            guard let made = claim["resourceClaimName"]?.string else { continue }
            issues.invalid(path["resourceClaimName"], .string(made), Names.dnsSubdomain(made))
        }
        if let claim = pod["status", "extendedResourceClaimStatus"], !claim.isNull {
            validateExtendedClaim(claim, spec, &issues)
        }
    }

    /// Checks the claim that stands for the containers' extended resources.
    private static func validateExtendedClaim(_ claim: JSON, _ spec: JSON, _ issues: inout Issues) {
        let path: FieldPath = "status.extendedResourceClaimStatus"
        let fields: [String] = ["containerName", "resourceName", "requestName"]
        let mappings: [JSON] = claim[list: "requestMappings"]
        if mappings.isEmpty { issues.required(path["requestMappings"], "at least one request mapping is required") }
        var seen: Set<[String]> = []
        for (index, mapping) in mappings.enumerated() {
            let place: FieldPath = path["requestMappings"][index]
            validateTarget(of: mapping, spec, at: place, &issues)
            // As in Kubernetes, this path omits the mapping.
            let request: String = mapping[text: "requestName"]
            issues.invalid(path["requestName"], .string(request), Names.label(request))
            if seen.insert(fields.map { mapping[text: $0] }).inserted { continue }
            for field in fields { issues.duplicate(place[field], .string(mapping[text: field])) }
        }
        let name: String = claim[text: "resourceClaimName"]
        if name.isEmpty { return issues.required(path["resourceClaimName"]) }
        issues.invalid(path["resourceClaimName"], .string(name), Names.dnsSubdomain(name))
    }

    private static func validateTarget(of mapping: JSON, _ spec: JSON, at path: FieldPath, _ issues: inout Issues) {
        let name: String = mapping[text: "containerName"]
        let containers: [JSON] = spec[list: "containers"] + spec[list: "initContainers"]
        guard let container = containers.first(where: { $0[text: "name"] == name }) else {
            let detail: String = "must match the name of an entry in spec.initContainers.name or spec.containers.name"
            return issues.invalid(path["containerName"], .string(name), detail)
        }
        let resource: String = mapping[text: "resourceName"]
        guard container["resources", "requests"]?.has(resource) != true else { return }
        let detail: String =
            "must match the extended resource name of an entry in spec.initContainers.resources.requests or "
            + "spec.containers.resources.requests"
        issues.invalid(path["resourceName"], .string(resource), detail)
    }

    /// Checks `allocatedResourcesStatus` in the statuses of all containers.
    static func validateHealth(of pod: JSON, _ issues: inout Issues) {
        for (list, specList) in PodStatusValidation.containerLists {
            for (index, status) in (pod["status", list]?.elements ?? []).enumerated() {
                let reports: [JSON] = status[list: "allocatedResourcesStatus"]
                if reports.isEmpty { continue }
                let path: FieldPath = FieldPath("status")[list][index]["allocatedResourcesStatus"]
                if specList.isEmpty {
                    issues.forbidden(path, "must not be specified in container status")
                    continue
                }
                let container: JSON? = pod["spec", specList]?.elements.first { $0["name"] == status["name"] }
                for (place, report) in reports.enumerated() {
                    if let container { validateName(report[text: "name"], in: container, at: path[place], &issues) }
                    validateDevices(report[list: "resources"], at: path[place]["resources"], &issues)
                }
            }
        }
    }

    private static func validateName(_ name: String, in container: JSON, at path: FieldPath, _ issues: inout Issues) {
        guard name.hasPrefix(bytes: "claim:") else {
            if container["resources", "requests"]?.has(name) == true { return }
            return issues.invalid(path["name"], .string(name), "must match one of the container's resource requests")
        }
        for claim in container["resources", "claims"]?.elements ?? [] {
            let request: String = claim[text: "request"]
            let suffix: String = request.isEmpty ? "" : "/\(request)"
            if name == "claim:\(claim[text: "name"])\(suffix)" { return }
        }
        let detail: String =
            "must match one of the container's resource claims in a format 'claim:<claimName>/<request>' or "
            + "'claim:<claimName>' if request is empty"
        issues.invalid(path["name"], .string(name), detail)
    }

    private static func validateDevices(_ devices: [JSON], at path: FieldPath, _ issues: inout Issues) {
        var seen: Set<String> = []
        for (index, device) in devices.enumerated() {
            issues.oneOf(path[index]["health"], .string(device[text: "health"]), ["Healthy", "Unhealthy", "Unknown"])
            if device["message"]?.string == "" {
                issues.required(path[index]["message"], "must be non-empty if specified")
            } else if device[text: "message"].utf8.count > messageBytesMax {
                issues.tooLong(path[index]["message"], bytesMax: messageBytesMax)
            }
            let id: String = device[text: "resourceID"]
            if !seen.insert(id).inserted { issues.duplicate(path[index]["resourceID"], .string(id)) }
        }
    }
}
