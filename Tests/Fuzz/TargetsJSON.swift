import Base
import Kubernetes

/// Lists of an API server, whose objects any user of a cluster can write.
func jsonTarget() -> FuzzTarget {
  let deep = String(repeating: "[", count: 70) + String(repeating: "]", count: 70)
  let corpus = [
    #"{"metadata":{"resourceVersion":"7","continue":"x"},"items":[{"metadata":{"name":"a","namespace":"n"},"spec":[1,-2.5e3,true,null]}]}"#,
    #"{"items":[{"spec":\#(deep),"metadata":{"name":"b"}},{"metadata":{"name":"c"},"caf\u00e9":"\ud83d\ude00\"]","cafe\u0301":{}}]}"#,
  ]
  let bound = StepBound(perByte: 16_384, constant: 400_000)
  return FuzzTarget(name: "json", corpus: corpus.map { Array($0.utf8) }, bound: bound) { input in
    let items = ObjectPage(input).map { Array($0.items) }
    guard let json = try? JSON(parsing: input) else { return }
    precondition((try? JSON(parsing: json.bytes)) == json)
    guard let whole = json["items"]?.array else { return }
    precondition(items?.map { $0?.object } == whole.map { KubernetesObject($0) })
  }
}
