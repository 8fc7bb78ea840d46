import Slices
import Testing

@testable import Admin
@testable import Fixtures

@Suite(.adapter) struct TypedNameTests {
  @Test(arguments: [
    "shop/web", "service/shop/web", "spread/shop/web", "web.shop", "web.shop.svc.cluster.local",
    "web.shop.svc.slice.local.", "eu.web.shop.svc.slice.local", "web.shop.blue.slice.local",
    "web.shop:80",
    "https://ana@web.shop.svc.slice.local:8443/a/b?c=d",
  ])
  func eachPrintedFormNamesTheService(_ text: String) {
    #expect(TypedName.namespaced(text)?.description == "shop/web")
    #expect(TypedName.namespaced(text, in: "shop")?.description == "shop/web")
    #expect(TypedName.namespaced(text, in: "pay") == nil)
  }

  @Test func kubectlsFormsNeedANamespace() {
    for text in ["web", "svc/web", "service/web", "deployment.apps/web"] {
      #expect(TypedName.namespaced(text, in: "shop")?.description == "shop/web")
    }
    #expect(TypedName.namespaced("service/web")?.namespace == "service")
    for text in ["web", "", "/", ".", "a/b/c", "Shop/web", "://", "http://", "a:b:c"] {
      #expect(TypedName.namespaced(text) == nil, "\(text)")
    }
  }

  @Test func explainTakesURLsAndClusters() throws {
    let url = try ExplainQuery("http://web.shop:8080/cart")
    #expect(url.name == "web.shop" && url.port == 8080)
    #expect(try ExplainQuery("fd11::1").name == "fd11::1")
    #expect(try ExplainQuery("cluster/us-1").target == "/v1/explain?tunnel=us-1")
    #expect(
      try ExplainQuery("spread/web", namespace: "shop").target == "/v1/explain?spread=shop%2Fweb")
    #expect(try ExplainQuery("web", namespace: "shop").name == "shop/web")
  }
}
