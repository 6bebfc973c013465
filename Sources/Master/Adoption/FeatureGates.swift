// A master has no feature gates, and behaves as Kubernetes 1.36 does by default. An adopted kube-apiserver is older, and
// silently drops the fields behind its closed gates, although its OpenAPI document lists them. No I/O.

package struct FeatureGates: Sendable {
    /// The minor version from which each gate is open by default, and the fields that it guards as `Type.field`.
    private static let guards: [(gate: String, since: Int, fields: String)] = [
        ("PodLevelResources", 34, "PodSpec.resources"),
        ("DynamicResourceAllocation", 34, "PodSpec.resourceClaims ResourceRequirements.claims"),
        (
            "VolumeAttributesClass", 34,
            "PersistentVolumeSpec.volumeAttributesClassName PersistentVolumeClaimSpec.volumeAttributesClassName"
        ),
        ("ContainerRestartRules", 35, "Container.restartPolicyRules containers.restartPolicy"),
        ("EnvFiles", 35, "EnvVarSource.fileKeyRef"),
        ("HostnameOverride", 35, "PodSpec.hostnameOverride"),
        ("HPAConfigurableTolerance", 35, "HPAScalingRules.tolerance"),
        ("ImageVolume", 35, "Volume.image"),
        ("MutableCSINodeAllocatableCount", 35, "CSIDriverSpec.nodeAllocatableUpdatePeriodSeconds"),
        (
            "DRAConsumableCapacity", 36,
            """
            Device.allowMultipleAllocations DeviceCapacity.requestPolicy ExactDeviceRequest.capacity
            DeviceSubRequest.capacity DeviceConstraint.distinctAttribute
            """
        ),
        (
            "DRADeviceBindingConditions", 36,
            "Device.bindsToNode Device.bindingConditions Device.bindingFailureConditions"
        ),
        ("DRADeviceTaints", 36, "Device.taints ExactDeviceRequest.tolerations DeviceSubRequest.tolerations"),
        ("DRAExtendedResource", 36, "DeviceClassSpec.extendedResourceName"),
        (
            "DRAPartitionableDevices", 36,
            "ResourceSliceSpec.perDeviceNodeSelection ResourceSliceSpec.sharedCounters Device.consumesCounters"
        ),
        ("ClusterTrustBundleProjection", .max, "VolumeProjection.clusterTrustBundle"),
        ("ContainerStopSignals", .max, "Lifecycle.stopSignal"),
        ("MaxUnavailableStatefulSet", .max, "RollingUpdateStatefulSetStrategy.maxUnavailable"),
        ("PodCertificateRequest", .max, "VolumeProjection.podCertificate")
    ]

    /// nil for a value that is no Boolean.
    private var settings: [String: Bool?] = [:]

    /// Reads the value of `--feature-gates`.
    package init(_ text: String) {
        for entry in text.filter({ $0 != " " }).split(separator: ",") {
            let name: Substring = entry.prefix { $0 != "=" }
            let value: Bool? = Bool(go: String(entry[name.endIndex...].dropFirst()))
            settings.updateValue(value, forKey: String(name.hasPrefix("kube:") ? name.dropFirst(5) : name))
        }
    }

    /// The gates that are set against what a master does.
    var unlikeTern: [String] {
        let open: Set<Substring> = Set(Self.openByDefault.split(whereSeparator: \.isWhitespace))
        return settings.filter { $0.key == "AllBeta" || $0.value != open.contains($0.key[...]) }.keys.sorted()
    }

    /// The fields that a kube-apiserver 1.`minor` with these gates drops.
    package func closedFields(minor: Int) -> Set<String> {
        let closed: [String] = Self.guards.filter { !((settings[$0.gate] ?? nil) ?? (minor >= $0.since)) }.map(\.fields)
        return Set(closed.flatMap { $0.split(whereSeparator: \.isWhitespace) }.map(String.init))
    }

    private static let openByDefault: String = """
        APIResponseCompression APIServerIdentity APIServerTracing AggregatedDiscoveryRemoveBetaType
        AllowParsingUserUIDFromCertAuth AllowServiceExternalIPs AnonymousAuthConfigurableEndpoints AnyVolumeDataSource
        AuthorizeNodeWithSelectors AuthorizePodWebsocketUpgradeCreatePermission AuthorizeWithSelectors BtreeWatchCache
        CPUCFSQuotaPeriod CPUManagerPolicyBetaOptions CPUManagerPolicyOptions CRDObservedGenerationTracking
        CRDValidationRatcheting CSIServiceAccountTokenSecrets ClearingNominatedNodeNameAfterBinding ComponentFlagz
        ComponentStatusz ConsistentListFromCache ConstrainedImpersonation ContainerCheckpoint ContainerRestartRules
        ContextualLogging CustomResourceFieldSelectors DRAAdminAccess DRAConsumableCapacity DRADeviceBindingConditions
        DRADeviceTaints DRAExtendedResource DRAPartitionableDevices DRAPrioritizedList DRAResourceClaimDeviceStatus
        DRAResourceClaimGranularStatusAuthorization DRASchedulerFilterTimeout DeclarativeValidation
        DeclarativeValidationBeta DeploymentReplicaSetTerminatingReplicas DetectCacheInconsistency
        DisableAllocatorDualWrite DisableCPUQuotaWithExclusiveCPUs DisableNodeKubeProxyVersion DynamicResourceAllocation
        EnvFiles ExecProbeTimeout ExtendWebSocketsToKubelet ExternalServiceAccountTokenSigner GracefulNodeShutdown
        GracefulNodeShutdownBasedOnPodPriority HPAConfigurableTolerance HostnameOverride ImageMaximumGCAge ImageVolume
        InPlacePodLevelResourcesVerticalScaling InPlacePodVerticalScaling InPlacePodVerticalScalingInitContainers
        JobBackoffLimitPerIndex JobManagedBy JobPodReplacementPolicy JobSuccessPolicy KubeletCgroupDriverFromCRI
        KubeletCrashLoopBackOffMax KubeletEnsureSecretPulledImages KubeletFineGrainedAuthz KubeletPSI
        KubeletPodResourcesDynamicResources KubeletPodResourcesGet KubeletPodResourcesListUseActivePods
        KubeletSeparateDiskGC KubeletServiceAccountTokenForCredentialProviders KubeletTracing ListFromCacheSnapshot
        LogarithmicScaleDown LoggingBetaOptions MatchLabelKeysInPodAffinity MatchLabelKeysInPodTopologySpread
        MatchLabelKeysInPodTopologySpreadSelectorMerge MultiCIDRServiceAllocator MutableCSINodeAllocatableCount
        MutablePodResourcesForSuspendedJobs MutableSchedulingDirectivesForSuspendedJobs MutatingAdmissionPolicy
        NFTablesProxyMode NodeDeclaredFeatures NodeInclusionPolicyInPodTopologySpread NodeLogQuery NodeSwap
        NominatedNodeNameForExpectation OpenAPIEnums OpportunisticBatching OrderedNamespaceDeletion PLEGOnDemandRelist
        PodDeletionCost PodLevelResources PodLifecycleSleepAction PodLifecycleSleepActionAllowZero
        PodObservedGenerationTracking PodReadyToStartContainersCondition PodSchedulingReadiness
        PodTopologyLabelsAdmission PortForwardWebsockets PreferSameTrafficDistribution PreventStaticPodAPIReferences
        ProcMountType RecoverVolumeExpansionFailure RecursiveReadOnlyMounts RelaxedDNSSearchValidation
        RelaxedEnvironmentVariableValidation RelaxedServiceNameValidation ReloadKubeletClientCAFile
        ReloadKubeletServerCertificateFile RemoteRequestHeaderUID ResilientWatchCacheInitialization ResourceHealthStatus
        ResourceHealthStatusMessage RestartAllContainersOnContainerExits RetryGenerateName
        RotateKubeletServerCertificate SELinuxChangePolicy SELinuxMountReadWriteOncePod SchedulerAsyncPreemption
        SchedulerPopFromBackoffQ SchedulerQueueingHints SeparateTaintEvictionController
        ServiceAccountNodeAudienceRestriction ServiceAccountTokenJTI ServiceAccountTokenNodeBinding
        ServiceAccountTokenNodeBindingValidation ServiceAccountTokenPodNodeInfo ServiceCIDRStatusFieldWiping
        SidecarContainers SizeBasedListCostEstimate StaleControllerConsistencyDaemonSet StaleControllerConsistencyJob
        StaleControllerConsistencyReplicaSet StaleControllerConsistencyStatefulSet StatefulSetSemanticRevisionComparison
        StorageNamespaceIndex StorageVersionHash StreamingCollectionEncodingToJSON StreamingCollectionEncodingToProtobuf
        StrictIPCIDRValidation StructuredAuthenticationConfiguration StructuredAuthenticationConfigurationEgressSelector
        StructuredAuthenticationConfigurationJWKSMetrics SupplementalGroupsPolicy SystemdWatchdog
        TokenRequestServiceAccountUIDValidation TopologyManagerPolicyBetaOptions TopologyManagerPolicyOptions
        TranslateStreamCloseWebsocketRequests UnauthenticatedHTTP2DOSMitigation UnknownVersionInteroperabilityProxy
        UserNamespacesSupport VolumeAttributesClass WatchCacheInitializationPostStartHook WatchList WinDSR WinOverlay
        WindowsGracefulNodeShutdown
        """
}

extension Bool {
    /// Reads a flag's value as Go does.
    init?(go text: String) {
        switch text {
        case "1", "t", "T", "true", "True", "TRUE": self = true
        case "0", "f", "F", "false", "False", "FALSE": self = false
        default: return nil
        }
    }
}
