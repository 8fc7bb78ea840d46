/// The label by which a Kubernetes object names its slice.
public enum SliceLabel {
  public static let key = "starling.dev/slice"
}
