// Validation and update rules of CronJobs.
import API
import Objects

struct CronJobKind: StoredKind {
    private let podSpec: [String] = ["spec", "jobTemplate", "spec", "template", "spec"]
    var hasStatus: Bool { true }
    var hasGeneration: Bool { true }
    /// The maximum length of a CronJob's name. A Job's name is limited to 63 characters, and the controller appends up
    /// to 11.
    private static let nameBytesMax = 52

    func prepareNewObject(_ write: inout WriteRequest) { GatedFields.drop(&write.object, at: podSpec, old: nil) }

    func prepareUpdatedObject(_ write: inout WriteRequest, old: JSON, subresource: String) {
        GatedFields.drop(&write.object, at: podSpec, old: old)
    }

    func warnings(_ write: WriteRequest) -> [String] {
        if write.attributes.subresource == "status" { return [] }
        var warnings = PodWarnings.forName(write, use: "Pod names and hostnames")
        warnings += JobValidation.warnings(write, at: "spec.jobTemplate.spec")
        warnings += PodWarnings.forTemplate(write, at: "spec.jobTemplate.spec.template")
        if write.old != nil, write.object["spec"]?[text: "schedule"].contains("TZ") == true {
            // The doubled `spec.spec` is in Kubernetes' message too.
            let link = "https://kubernetes.io/docs/concepts/workloads/controllers/cron-jobs/"
            warnings.append(
                "cannot use TZ or CRON_TZ in spec.spec.schedule, use timeZone instead, see \(link) for more details")
        }
        return warnings
    }

    func check(_ object: JSON, _ issues: inout Issues) {
        validateSpec(object["spec"] ?? [:], old: nil, &issues)
        if object.name.utf8.count > Self.nameBytesMax {
            issues.invalid("metadata.name", .string(object.name), "must be no more than 52 characters")
        }
    }

    func checkUpdate(_ new: JSON, _ old: JSON, subresource: String, _ issues: inout Issues) {
        if subresource.isEmpty { validateSpec(new["spec"] ?? [:], old: old["spec"], &issues) }
    }

    private func validateSpec(_ spec: JSON, old: JSON?, _ issues: inout Issues) {
        validateSchedule(spec, old: old, &issues)
        issues.nonNegative("spec.startingDeadlineSeconds", spec["startingDeadlineSeconds"])
        if old == nil || old?["timeZone"] != spec["timeZone"] { validateTimeZone(spec, &issues) }
        issues.requireOneOf(spec, "concurrencyPolicy", ["Allow", "Forbid", "Replace"], at: "spec")
        let path: FieldPath = "spec.jobTemplate.spec"
        let job = spec["jobTemplate", "spec"] ?? [:]
        JobValidation(spec: job, path: path).check(old: old?["jobTemplate", "spec"], &issues)
        if job.has("selector") {
            issues.invalid(path["selector"], job["selector"], "`selector` will be auto-generated")
        }
        if job["manualSelector"] == true { issues.unsupported(path["manualSelector"], true, ["nil", "false"]) }
        for field in ["successfulJobsHistoryLimit", "failedJobsHistoryLimit"] {
            issues.nonNegative(FieldPath("spec")[field], spec[field])
        }
    }

    private func validateSchedule(_ spec: JSON, old: JSON?, _ issues: inout Issues) {
        let text = spec[text: "schedule"]
        let path: FieldPath = "spec.schedule"
        guard !text.isEmpty else { return issues.required(path) }
        do throws(CronError) { _ = try CronSchedule(text) } catch {
            issues.invalid(path, .string(text), error.message)
        }
        // Only a CronJob whose stored schedule already names a time zone may keep doing so.
        guard text.contains("TZ") else { return }
        if old?[text: "schedule"].contains("TZ") != true {
            issues.invalid(path, .string(text), "cannot use TZ or CRON_TZ in schedule, use timeZone field instead")
        } else if spec.has("timeZone") {
            issues.invalid(path, .string(text), "cannot use both timeZone field and TZ or CRON_TZ in schedule")
        }
    }

    private func validateTimeZone(_ spec: JSON, _ issues: inout Issues) {
        guard spec.has("timeZone") else { return }
        let name = spec[text: "timeZone"]
        let path: FieldPath = "spec.timeZone"
        if name.isEmpty { return issues.invalid(path, "", "timeZone must be nil or non-empty string") }
        let parts = name.split(byte: "/", omittingEmptySubsequences: false)
        guard parts.allSatisfy(Self.isValidTimeZoneSegment) else {
            return issues.invalid(path, .string(name), "unknown time zone \(name)")
        }
        if name.lowercased() == "local" {
            let link = "https://www.iana.org/time-zones"
            return issues.invalid(path, .string(name), "timeZone must be an explicit time zone as defined in \(link)")
        }
        // `ZoneFiles` looks the name up in the time zone database.
        if ZoneFiles.zone(name) == nil { issues.invalid(path, .string(name), "unknown time zone \(name)") }
    }

    /// Whether a part of a name such as `Europe/Berlin` follows the naming rules of the IANA time zone database.
    private static func isValidTimeZoneSegment(_ part: Substring) -> Bool {
        let hasValidCharacters = part.utf8.allSatisfy { byte in
            Names.isLetter(byte) || Names.isDigit(byte) || ".-_+".utf8.contains(byte)
        }
        return (1...14).contains(part.utf8.count) && hasValidCharacters && part != "." && part != ".."
            && !part.hasPrefix("-")
    }
}
