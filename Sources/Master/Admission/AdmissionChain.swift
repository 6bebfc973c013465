// The chain of built-in admission plugins, in kube-apiserver's order: first the mutating phase, then, after validation,
// the validating phase. Plugins read only local memory. That may be stale, so the API server confirms a rejection after
// a ReadIndex before the client sees it.
import API
import Access
import KVCore
import Objects

package struct AdmissionChain: Sendable {
    private let plugins: [any AdmissionPlugin]

    package init(plugins: [any AdmissionPlugin]) { self.plugins = plugins }

    /// Builds a master's chain. `choice` holds the plugins that the operator has enabled or disabled.
    package init(
        authorizer: Authorizer, notReadyTolerationSeconds: Int64 = 300, unreachableTolerationSeconds: Int64 = 300,
        podSecurity: PodSecurityConfiguration = .init(), podSecurityMetrics: PodSecurityMetrics? = nil,
        choice: PluginChoice = .init(), eventLimits: [EventLimit] = []
    ) {
        let tolerations = DefaultTolerationSeconds(
            notReadySeconds: notReadyTolerationSeconds, unreachableSeconds: unreachableTolerationSeconds)
        let security = PodSecurityAdmission(configuration: podSecurity, metrics: podSecurityMetrics)
        var plugins: [any AdmissionPlugin] = [NamespaceLifecycle()]
        plugins += choice.plugin(.limitRanger, LimitRanger())
        plugins += choice.plugin(.serviceAccount, ServiceAccountAdmission())
        plugins += [NodeRestriction(authorizer: authorizer), TaintNodesByCondition()]
        if choice.enabled.contains(.alwaysPullImages) { plugins.append(AlwaysPullImages()) }
        if choice.enabled.contains(.podNodeSelector) { plugins.append(PodNodeSelector()) }
        plugins.append(PodPriority())
        plugins += choice.plugin(.podTopologyLabels, PodTopologyLabels())
        plugins += choice.plugin(.defaultTolerationSeconds, tolerations)
        if choice.enabled.contains(.podTolerationRestriction) { plugins.append(PodTolerationRestriction()) }
        if choice.enabled.contains(.extendedResourceToleration) { plugins.append(ExtendedResourceToleration()) }
        plugins += choice.plugin(.defaultStorageClass, DefaultStorageClass())
        plugins += choice.plugin(.storageObjectInUseProtection, StorageProtection())
        if choice.enabled.contains(.ownerReferences) { plugins.append(OwnerReferenceRights(authorizer: authorizer)) }
        plugins += [ClaimResize(), ResizeAdmission(), RuntimeClassAdmission()]
        plugins += choice.plugin(.declaredFeatures, DeclaredFeatureAdmission())
        plugins += choice.plugin(.podSecurity, security)
        plugins += [
            CertificateAdmission(authorizer: authorizer), RoleEscalationAdmission(authorizer: authorizer),
            PolicyParameterAdmission(authorizer: authorizer)
        ]
        plugins += choice.plugin(.defaultIngressClass, DefaultIngressClass())
        if choice.enabled.contains(.denyServiceExternalIPs) { plugins.append(DenyServiceExternalIPs()) }
        plugins += [DeviceAdminAccess(), DeviceStatusRights(authorizer: authorizer)]
        plugins.append(ControlPlaneRights(authorizer: authorizer))
        if choice.enabled.contains(.eventRateLimit) { plugins.append(EventRateLimit(eventLimits)) }
        self.init(plugins: plugins)
    }

    package func admit(_ write: inout WriteRequest, reader: any ObjectReader) throws(StatusError) {
        for plugin in plugins { try plugin.admit(&write, reader: reader) }
    }

    package func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        for plugin in plugins { try plugin.validate(write, reader: reader) }
    }

    package func warnings(_ write: WriteRequest, reader: any ObjectReader) -> [String] {
        plugins.flatMap { $0.warnings(write, reader: reader) }
    }

    /// The storage key of a missing ServiceAccount that the write should briefly wait for, if any.
    package func awaited(_ write: WriteRequest, reader: any ObjectReader) -> Key? {
        guard let key = ServiceAccountAdmission.awaited(write, reader: reader) else { return nil }
        return plugins.contains { $0 is ServiceAccountAdmission } ? key : nil
    }
}
