// The flags of `tern master` for the choice of admission plugins, with kube-apiserver's names.
import API
import Admission
import ArgumentParser
import Machine
import MasterSetup

struct AdmissionArguments: ParsableArguments {
    @Option(
        help: """
            Admission plugins to enable, comma-separated: AlwaysPullImages, DenyServiceExternalIPs, EventRateLimit, \
            ExtendedResourceToleration, OwnerReferencesPermissionEnforcement, PodNodeSelector, PodTolerationRestriction.
            """
    )
    var enableAdmissionPlugins: [String] = []
    @Option(help: "Admission plugins to disable, comma-separated.")
    var disableAdmissionPlugins: [String] = []

    private static func splitNames(_ lists: [String]) -> [String] {
        lists.flatMap { $0.split(separator: ",") }.map { $0.filter { $0 != " " } }
    }

    private func pluginChoice() throws -> PluginChoice {
        do {
            return try PluginChoice(
                enable: Self.splitNames(enableAdmissionPlugins), disable: Self.splitNames(disableAdmissionPlugins))
        } catch { throw ValidationError(error.description) }
    }

    func validate() throws { _ = try pluginChoice() }

    /// Applies the admission flags. `file` is the value of `--admission-control-config-file`.
    func apply(to settings: inout AccessSettings, file: String?) throws {
        settings.plugins = try pluginChoice()
        if settings.plugins.enabled.contains(.podTolerationRestriction), let file,
            try ConfigurationFile.read(file)["plugins"]?.elements.contains(where: {
                $0["name"] == "PodTolerationRestriction"
            }) == true
        {
            throw ValidationError(
                "\(file): PodTolerationRestriction has no settings here; annotate the namespaces instead")
        }
        guard settings.plugins.enabled.contains(.eventRateLimit) else { return }
        guard let file else {
            throw ValidationError("the plugin EventRateLimit needs limits in --admission-control-config-file")
        }
        do { settings.eventLimits = try EventLimit.all(file: try ConfigurationFile.read(file)) } catch {
            throw ValidationError("--admission-control-config-file \(file): \(error)")
        }
        if settings.eventLimits.isEmpty {
            throw ValidationError("--admission-control-config-file \(file): there are no limits for EventRateLimit")
        }
    }
}
