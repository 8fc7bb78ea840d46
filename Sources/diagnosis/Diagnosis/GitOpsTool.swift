internal import Base
internal import Kubernetes

/// A controller that keeps an object as Git has it, so that a change with kubectl may not last.
enum GitOpsTool: String {
  case flux, argoCD

  /// The label of the objects of a Flux Kustomization.
  static let kustomizationLabel = "kustomize.toolkit.fluxcd.io/name"

  /// Recognises the marks that these tools put on their objects.
  init?(deploying object: KubernetesObject) {
    if [Self.kustomizationLabel, "helm.toolkit.fluxcd.io/name"].contains(where: {
      object.labels[$0] != nil
    }) {
      self = .flux
    } else if object.annotations["argocd.argoproj.io/tracking-id"] != nil {
      self = .argoCD
    } else {
      return nil
    }
  }

  var name: String { self == .flux ? "Flux" : "Argo CD" }

  /// Whether Flux removes a label from an object of a Kustomization at its next run.
  ///
  /// It takes over the fields of kubectl's managers, unless the object opts out (fluxcd/kustomize-controller,
  /// `applyOpts.Cleanup` in internal/controller/kustomization_controller.go).
  static func fluxRemoves(label: String, from metadata: JSON) -> Bool {
    func option(_ name: String) -> String? {
      let key = "kustomize.toolkit.fluxcd.io/\(name)"
      return (metadata.at("annotations", key) ?? metadata.at("labels", key))?.string?.lowercased()
    }
    guard option("reconcile") != "disabled",
      !["merge", "ignore", "ifnotpresent"].contains(option("ssa"))
    else { return false }
    let owners = (metadata["managedFields"]?.array ?? []).filter {
      $0.at("fieldsV1", "f:metadata", "f:labels", "f:\(label)") != nil
    }
    return !owners.isEmpty
      && owners.allSatisfy { $0["manager"]?.string?.hasPrefix("kubectl") == true }
  }
}
