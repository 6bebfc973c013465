// Parses `--enable-admission-plugins` and `--disable-admission-plugins`, with kube-apiserver's plugin names. An unknown
// plugin, or one that cannot be switched, is an error, so that an operator never relies on a plugin that does not run.
// No I/O.
import API

package struct PluginChoice: Sendable, Equatable {
    /// The plugins that run only if they are enabled.
    package enum DefaultOff: String, Sendable, CaseIterable {
        case alwaysPullImages = "AlwaysPullImages"
        case denyServiceExternalIPs = "DenyServiceExternalIPs"
        case eventRateLimit = "EventRateLimit"
        case extendedResourceToleration = "ExtendedResourceToleration"
        case ownerReferences = "OwnerReferencesPermissionEnforcement"
        case podNodeSelector = "PodNodeSelector"
        case podTolerationRestriction = "PodTolerationRestriction"
    }

    /// The plugins that are enabled by default and can be disabled.
    package enum DefaultOn: String, Sendable, CaseIterable {
        case declaredFeatures = "NodeDeclaredFeatureValidator"
        case defaultIngressClass = "DefaultIngressClass"
        case defaultStorageClass = "DefaultStorageClass"
        case defaultTolerationSeconds = "DefaultTolerationSeconds"
        case limitRanger = "LimitRanger"
        case podSecurity = "PodSecurity"
        case podTopologyLabels = "PodTopologyLabels"
        case serviceAccount = "ServiceAccount"
        case storageObjectInUseProtection = "StorageObjectInUseProtection"
    }

    /// The plugins that cannot be disabled, because other parts of the cluster depend on them.
    private static let alwaysOn: Set<String> = [
        "CertificateApproval", "CertificateSigning", "CertificateSubjectRestriction", "ClusterTrustBundleAttest",
        "MutatingAdmissionPolicy",
        "MutatingAdmissionWebhook", "NamespaceExists", "NamespaceLifecycle", "NodeRestriction",
        "PersistentVolumeClaimResize", "PodResizeValidator", "Priority", "ResourceQuota", "RuntimeClass",
        "TaintNodesByCondition", "ValidatingAdmissionPolicy", "ValidatingAdmissionWebhook"
    ]

    package private(set) var enabled: Set<DefaultOff> = []
    package private(set) var disabled: Set<DefaultOn> = []

    package struct Problem: Error, Equatable, CustomStringConvertible {
        package var description: String
    }

    package init() {}

    package init(enable: [String], disable: [String]) throws(Problem) {
        let both = Set(enable).intersection(disable).sorted()
        if !both.isEmpty {
            throw Problem(
                description: "\(both) in enable-admission-plugins and disable-admission-plugins overlapped")
        }
        for name in enable {
            if let plugin = DefaultOff(rawValue: name) {
                enabled.insert(plugin)
            } else if DefaultOn(rawValue: name) == nil && !Self.alwaysOn.contains(name) {
                throw Problem(description: "enable-admission-plugins plugin \(Go.quote(name)) is unknown here")
            }
        }
        for name in disable {
            if let plugin = DefaultOn(rawValue: name) {
                disabled.insert(plugin)
            } else if Self.alwaysOn.contains(name) {
                throw Problem(description: "disable-admission-plugins plugin \(Go.quote(name)) is always on")
            } else if DefaultOff(rawValue: name) == nil {
                throw Problem(description: "disable-admission-plugins plugin \(Go.quote(name)) is unknown here")
            }
        }
    }

    /// The plugin, unless it is disabled.
    func plugin(_ name: DefaultOn, _ plugin: any AdmissionPlugin) -> [any AdmissionPlugin] {
        disabled.contains(name) ? [] : [plugin]
    }
}
