internal import Base
internal import Kubernetes

extension ClusterSurvey {
  /// The CSI drivers that do the work of provisioners which Kubernetes no longer contains.
  private static let migrated = [
    "kubernetes.io/aws-ebs": "ebs.csi.aws.com", "kubernetes.io/gce-pd": "pd.csi.storage.gke.io",
    "kubernetes.io/azure-disk": "disk.csi.azure.com",
    "kubernetes.io/azure-file": "file.csi.azure.com",
    "kubernetes.io/cinder": "cinder.csi.openstack.org",
    "kubernetes.io/vsphere-volume": "csi.vsphere.vmware.com",
  ]

  /// Returns whether the peers keep their data in volumes. A StatefulSet cannot change that.
  ///
  /// - Parameters:
  ///   - storageClass: that the user named.
  ///   - isWanted: false after `--no-volume`.
  public func usesVolumes(storageClass: String?, isWanted: Bool) -> Bool {
    if let set = facts.statefulSet { return !set.claimTemplates.isEmpty }
    if case .volume? = installed.storage, storageClass == nil { return false }
    return isWanted && (obstacleOfVolumes == nil || storageClass != nil || facts.hasVolume)
  }

  /// The reason why a claim without a class would get no volume; `nil` if it would.
  public var obstacleOfVolumes: String? {
    guard let chosen = defaultClass else { return "no default storage class" }
    return missingDriver(of: chosen).map {
      "the default storage class \(chosen.name) lacks its CSI driver \($0)"
    }
  }

  /// Of several default classes, a claim gets the newest.
  private var defaultClass: KubernetesObject? {
    facts.storageClasses.filter {
      $0.annotations["storageclass.kubernetes.io/is-default-class"] == "true"
    }
    .max { $0.createdMilliseconds < $1.createdMilliseconds }
  }

  /// Provisioners that are not CSI drivers register nowhere, so they are taken to run.
  private func missingDriver(of storageClass: KubernetesObject) -> String? {
    let name = storageClass.json["provisioner"]?.string ?? ""
    let isDriver = name.split(separator: ".").contains("csi") && !name.contains("/")
    let driver = Self.migrated[name] ?? (isDriver ? name : nil)
    return driver.flatMap { facts.storageDrivers.contains($0) ? nil : $0 }
  }

  /// Returns the problem of a class that the installed peers cannot get.
  func storageChangeProblems(_ named: String?) -> [InstallProblem] {
    guard let named, let peers = facts.statefulSet else { return [] }
    let claim = peers.claimTemplates.first
    let own =
      claim?.at("spec", "storageClassName")?.string ?? claim.flatMap { _ in defaultClass?.name }
    guard claim == nil || (own ?? named) != named else { return [] }
    let state = own.map { "the storage class \($0)" } ?? "no volumes"
    return [
      .init(
        "its peers have \(state), which cannot change",
        fix: "Leave out --storage-class, or run `starling uninstall` first.")
    ]
  }

  func storageProblems(_ named: String?) -> [InstallProblem] {
    guard !facts.hasVolume, let named else { return [] }
    guard let found = facts.storageClasses.first(where: { $0.name == named }) else {
      let names = facts.storageClasses.map(\.name).sorted()
      let known = names.isEmpty ? "There is none." : "There are: \(names.joined(separator: ", "))."
      return [.init("it has no storage class \(named)", fix: known)]
    }
    guard let driver = missingDriver(of: found) else { return [] }
    return [
      .init(
        "the storage class \(named) needs the CSI driver \(driver), which is not installed",
        fix: "Install the driver, or give --no-volume in place of --storage-class.")
    ]
  }
}
