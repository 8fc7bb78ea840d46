// swift-tools-version: 6.3
import Foundation
import PackageDescription

// Benchmark and documentation plugins cost build time, so they exist only where they are asked for.

let settings: [SwiftSetting] = [
  .swiftLanguageMode(.v6),
  .enableUpcomingFeature("ExistentialAny"),
  .enableUpcomingFeature("InternalImportsByDefault"),
  .enableUpcomingFeature("MemberImportVisibility"),
]

// The cores alone, without any outside package: see the end of this file.
let isCoresAlone = ProcessInfo.processInfo.environment["STARLING_CORES"] != nil

// A sanitizer needs its own runtime library (`deploy/test --sanitize`): then nothing is linked statically.
let isSanitized = ProcessInfo.processInfo.environment["STARLING_SANITIZE"] != nil

// `deploy/release` links `starling` a second time with all libraries, for hosts of any distribution.
let isStatic = ProcessInfo.processInfo.environment["STARLING_STATIC"] != nil

// glibc 2.36 and later read packed relocations: 3 MB less for each process.
var packed: [String] = []
#if canImport(Glibc)
  var libc = [CChar](repeating: 0, count: 32)
  confstr(Int32(_CS_GNU_LIBC_VERSION), &libc, libc.count)
  let version = String(
    decoding: libc.prefix { $0 > 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
  if version.compare("glibc 2.36", options: .numeric) != .orderedAscending {
    packed = ["-z", "pack-relative-relocs"]
  }
#endif

// The executables carry the Swift runtime and Foundation: they run on a machine without Swift, and start in a
// fifth of the time. Peers of one machine share nearly all of their memory.
let executable: [LinkerSetting] =
  isSanitized
  ? []
  : [
    .unsafeFlags(
      [
        isStatic ? "-static-executable" : "-static-stdlib", "-use-ld=lld", "-l_FoundationICU",
        "-l_FoundationCollections",
        "-l_FoundationCShims", "-lCoreFoundation",
      ]
        + (["--gc-sections", "--icf=safe", "--no-export-dynamic"] + packed).flatMap {
          ["-Xlinker", $0]
        },
      .when(platforms: [.linux]))
  ]

// What runs on nodes carries the C library too: it starts on whatever system a node has, in milliseconds.
let nodeExecutable: [LinkerSetting] =
  isSanitized
  ? []
  : [
    .unsafeFlags(
      ["-static-executable", "-Xlinker", "--gc-sections"], .when(platforms: [.linux]))
  ]

/// For what tests spend minutes in: it is optimised in the debug build too.
let optimised: [SwiftSetting] =
  isCoresAlone ? [] : [.unsafeFlags(["-O"], .when(configuration: .debug))]

/// The quick build of `deploy/build` has no index. SwiftPM fails without one of the test targets, in which it looks
/// for XCTest's classes (its `TestDiscoveryCommand`), so these write theirs to the given place.
let indexed: [SwiftSetting] =
  ProcessInfo.processInfo.environment["STARLING_TEST_INDEX"].map {
    [.unsafeFlags(["-index-store-path", $0, "-index-ignore-system-modules"])]
  } ?? []

/// The folders of `Sources`, with their targets. docs/internals/architecture.md describes both.
let folders: [String: Set<String>] = [
  "agreement": [
    "CLZ4", "Membership", "Peer", "PeerIO", "Replication", "SetReconciliation", "Wire",
  ],
  "slices": ["Controller", "Naming", "Planning", "Slices", "SlicesIO"],
  "datapath": [
    "CBoringGCM", "CIPsecMB", "CNode", "Connections", "ConnectionsIO", "COpenSSL", "Netlink",
    "NetlinkIO", "NodeHost",
    "NodeObjects",
    "Nodes", "Rulesets", "Standalone",
    "Tunnel", "TunnelIO",
  ],
  "kubernetes": ["Feeds", "Kubernetes", "KubernetesIO", "Operator"],
  "diagnosis": ["Diagnosis", "DiagnosisIO"],
  "admin": [
    "Admin", "Everyday", "Inspection", "Installer", "InstallerIO", "Manifests",
    "Migration",
  ],
  "programs": ["Daemon", "starling", "starling-cni", "starling-node"],
  "support": ["API", "Base", "CLinux", "CSodium", "Host", "Identity", "POSIX", "Sockets"],
]

func core(
  _ name: String, _ dependencies: [Target.Dependency] = [], computes: Bool = false
) -> Target {
  .target(
    name: name, dependencies: dependencies, swiftSettings: settings + (computes ? optimised : []))
}

func nio(_ names: String...) -> [Target.Dependency] {
  names.map { .product(name: $0, package: $0 == "NIOSSL" ? "swift-nio-ssl" : "swift-nio") }
}

func adapter(
  _ name: String, _ targets: [Target.Dependency], _ products: [Target.Dependency]
) -> Target {
  .target(name: name, dependencies: targets + products, swiftSettings: settings)
}

/// `computes`: its tests take longer than it takes to optimise them.
func tests(
  _ name: String, _ dependencies: [Target.Dependency] = [], resources: [Resource] = [],
  computes: Bool = false
) -> Target {
  .testTarget(
    name: "\(name)Tests", dependencies: [.byName(name: name)] + dependencies,
    resources: resources,
    swiftSettings: settings + indexed + (computes ? optimised : [.unsafeFlags(["-Onone"])]))
}

func adapterTests(
  _ name: String, _ dependencies: [Target.Dependency], resources: [Resource] = []
) -> Target {
  let target = tests(name, dependencies + ["Fixtures"], resources: resources)
  target.path = "Tests/Adapters/\(name)Tests"
  return target
}

let package = Package(
  name: "starling",
  platforms: [.macOS(.v15)],
  products: [
    // One program, which does what its name says.
    .executable(name: "starling", targets: ["starling"]),
    .executable(name: "starlingd", targets: ["starling"]),
    .executable(name: "starling-gateway", targets: ["starling"]),
    .executable(name: "starling-node-feed", targets: ["starling"]),
    .executable(name: "starling-node", targets: ["starling-node"]),
    .executable(name: "starling-cni", targets: ["starling-cni"]),
  ],
  dependencies: [
    .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
    .package(url: "https://github.com/apple/swift-asn1", from: "1.7.4"),
    .package(url: "https://github.com/apple/swift-certificates", from: "1.21.1"),
    .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
    // Exact: CBoringGCM declares functions of its private BoringSSL, and a changed signature would still link.
    .package(url: "https://github.com/apple/swift-crypto", exact: "4.5.2"),
    .package(url: "https://github.com/apple/swift-http-structured-headers", from: "1.7.0"),
    .package(url: "https://github.com/apple/swift-http-types", from: "1.8.0"),
    .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
    .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
    .package(url: "https://github.com/apple/swift-nio-extras", from: "1.35.2"),
    .package(url: "https://github.com/apple/swift-nio-ssl", from: "2.37.6"),
    .package(url: "https://github.com/apple/swift-protobuf", from: "1.39.0", traits: []),
    .package(url: "https://github.com/groue/GRDB.swift", from: "7.10.0"),
    // One trait at most, also for swift-protobuf: each time that SwiftPM 6.3 plans a build, it may pass two in another order, and then it compiles
    // the package and all that uses it again.
    .package(
      url: "https://github.com/hummingbird-project/hummingbird", from: "2.28.1",
      traits: ["ConfigurationSupport"]),
    // Exact: Host imports CYaml, which is not one of its products.
    .package(url: "https://github.com/jpsim/Yams", exact: "6.2.2"),
    .package(url: "https://github.com/swift-server/async-http-client", from: "1.37.0"),
    .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
    .package(url: "https://github.com/swiftlang/swift-subprocess", from: "1.0.2"),
  ],
  targets: [
    // C libraries, and thin shims for macros that Swift cannot import.
    .systemLibrary(
      name: "CSodium", pkgConfig: "libsodium", providers: [.apt(["libsodium-dev"])]),
    .systemLibrary(name: "CLZ4", pkgConfig: "liblz4", providers: [.apt(["liblz4-dev"])]),
    .target(
      name: "COpenSSL", linkerSettings: [.linkedLibrary("ssl"), .linkedLibrary("crypto")]),
    // It calls the BoringSSL that `Identity` links.
    .target(name: "CBoringGCM"),
    .target(name: "CIPsecMB"),
    .target(name: "CLinux"),
    .target(name: "CNode"),

    // The sans-IO cores: no clock, no randomness, no logging, no Foundation.
    core("Base", computes: true),
    core("Membership", ["Base"], computes: true),
    core("SetReconciliation", ["Base"], computes: true),
    core("Replication", ["Base", "SetReconciliation"], computes: true),
    core("Rulesets", ["Base"], computes: true),
    core("Slices", ["Base", "Replication", "Rulesets"]),
    core("Planning", ["Base", "Replication", "Slices"]),
    core("Naming", ["Base", "Slices"], computes: true),
    core("Tunnel", ["Base"], computes: true),
    core("Kubernetes", ["Base"]),
    core(
      "Operator",
      [
        "Base", "Controller", "Kubernetes", "Membership", "NodeObjects", "Planning", "Replication",
        "Slices", "Tunnel",
      ]),
    core("Installer", ["Base", "Kubernetes", "Nodes", "Operator", "Slices"]),
    core("Netlink", ["Base", "Rulesets"]),
    core("Connections", ["Base", "Netlink", "Rulesets", "Slices"], computes: true),
    core("Standalone", ["Base", "Controller", "Rulesets", "Slices"]),
    core("NodeObjects", ["Base", "Kubernetes", "Slices"]),
    core("Nodes", ["Base", "Kubernetes", "Netlink", "NodeObjects", "Rulesets", "Slices"]),
    core(
      "Peer", ["Base", "Membership", "Replication", "SetReconciliation", "Slices"], computes: true),
    core(
      "Diagnosis",
      [
        "Base", "Connections", "Kubernetes", "Naming", "Nodes", "Operator", "Slices", "Standalone",
        "Tunnel",
      ]),
    core("Migration", ["Base", "Planning", "Slices"]),
    core(
      "Controller", ["Base", "Membership", "Naming", "Peer", "Replication", "Slices", "Tunnel"]),

    // What travels between peers: Protobuf messages, framing, sealed datagrams.
    .target(
      name: "Wire",
      dependencies: [
        "Base", "Membership", "Peer", "Replication", "SetReconciliation",
        .product(name: "SwiftProtobuf", package: "swift-protobuf"),
      ], exclude: ["Schema"], swiftSettings: settings),

    // The adapters. X decides, XIO does.
    adapter("POSIX", ["Base"], []),
    adapter("SlicesIO", ["Base", "POSIX", "Slices"], []),
    adapter("NetlinkIO", ["Base", "Netlink", "POSIX", "Rulesets"], []),
    adapter(
      "ConnectionsIO",
      ["Base", "Connections", "Netlink", "NetlinkIO", "POSIX", "Rulesets", "Slices"], []),
    adapter(
      "Host", ["Base", "POSIX"],
      [
        .product(name: "Logging", package: "swift-log"),
        .product(name: "Subprocess", package: "swift-subprocess"),
        .product(name: "Yams", package: "Yams"),
      ]),
    adapter(
      "Sockets", ["Base", "CLinux", "Host"],
      [.product(name: "DequeModule", package: "swift-collections")]
        + nio("NIOCore", "NIOPosix", "NIOSSL")),
    adapter(
      "Identity", ["Base", "CSodium", "POSIX", "Wire"],
      [
        .product(name: "Crypto", package: "swift-crypto"),
        .product(name: "SwiftASN1", package: "swift-asn1"),
        .product(name: "X509", package: "swift-certificates"),
      ]),
    adapter(
      "API", ["Base", "Host", "Identity", "POSIX", "Replication", "Sockets"],
      [
        .product(name: "HTTPTypes", package: "swift-http-types"),
        .product(name: "Hummingbird", package: "hummingbird"),
        .product(name: "HummingbirdCore", package: "hummingbird"),
        .product(name: "Logging", package: "swift-log"),
        .product(name: "NIOHTTPTypes", package: "swift-nio-extras"),
        .product(name: "RawStructuredFieldValues", package: "swift-http-structured-headers"),
        .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
      ] + nio("NIOCore", "NIOPosix", "NIOSSL")),
    adapter(
      "PeerIO",
      [
        "Base", "CLinux", "CLZ4", "Host", "Identity", "Membership", "Peer", "POSIX", "Replication",
        "Slices", "Sockets", "Wire",
      ],
      [
        .product(name: "GRDB", package: "GRDB.swift"),
        .product(name: "Logging", package: "swift-log"),
      ] + nio("NIOCore", "NIOPosix", "NIOSSL", "NIOTLS")),
    adapter(
      "TunnelIO",
      [
        "API", "Base", "CBoringGCM", "CIPsecMB", "CLinux", "CLZ4", "COpenSSL", "Host", "POSIX",
        "Sockets",
        "Tunnel",
      ],
      [
        .product(name: "Crypto", package: "swift-crypto"),
        .product(name: "Hummingbird", package: "hummingbird"),
        .product(name: "Logging", package: "swift-log"),
      ] + nio("NIOCore", "NIOPosix")),
    adapter(
      "KubernetesIO", ["Base", "Host", "Identity", "Kubernetes", "POSIX"],
      [
        .product(name: "AsyncHTTPClient", package: "async-http-client"),
        .product(name: "Logging", package: "swift-log"),
        .product(name: "Subprocess", package: "swift-subprocess"),
      ] + nio("NIOCore", "NIOHTTP1", "NIOPosix", "NIOSSL", "NIOWebSocket")),
    // Between the API server and the processes that have no rights there: gateways and node agents.
    adapter(
      "Feeds",
      [
        "Base", "Connections", "ConnectionsIO", "Identity", "Kubernetes", "KubernetesIO",
        "NodeObjects", "Nodes", "Operator", "POSIX", "Slices",
        "Tunnel",
        "TunnelIO",
      ],
      [
        .product(name: "AsyncHTTPClient", package: "async-http-client"),
        .product(name: "Logging", package: "swift-log"),
        .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
      ] + nio("NIOCore", "NIOHTTP1")),
    adapter(
      "DiagnosisIO",
      [
        "Base", "Connections", "Diagnosis", "Host", "Naming", "Netlink", "Nodes", "POSIX", "Slices",
        "Sockets", "Standalone",
      ],
      [
        .product(name: "AsyncHTTPClient", package: "async-http-client"),
        .product(name: "Logging", package: "swift-log"),
      ] + nio("NIOCore", "NIOHTTP1", "NIOPosix")),
    adapter(
      "Daemon",
      [
        "API", "Base", "Connections", "ConnectionsIO", "Controller", "Diagnosis", "DiagnosisIO",
        "Feeds", "Host", "Identity", "Kubernetes", "KubernetesIO", "Membership", "Naming",
        "Netlink", "NetlinkIO", "Nodes", "Operator", "Peer", "PeerIO", "Planning", "POSIX",
        "Replication", "Rulesets", "SetReconciliation", "Slices", "SlicesIO", "Sockets",
        "Standalone", "Tunnel",
        "TunnelIO", "Wire",
      ],
      [
        .product(name: "AsyncHTTPClient", package: "async-http-client"),
        .product(name: "Logging", package: "swift-log"),
        .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
      ] + nio("NIOCore", "NIOHTTP1", "NIOPosix")),
    adapter(
      "Admin",
      [
        "API", "Base", "Host", "Identity", "Kubernetes", "KubernetesIO", "Migration", "Peer",
        "PeerIO", "Planning", "POSIX", "Replication", "Slices", "Wire",
      ],
      [.product(name: "AsyncHTTPClient", package: "async-http-client")]
        + nio("NIOCore", "NIOHTTP1", "NIOSSL")),

    // The files of deploy/kubernetes as part of the program.
    .target(
      name: "Manifests",
      resources: [
        .embedInCode("kubernetes"), .embedInCode("mcs-api"), .embedInCode("release.ini"),
      ],
      swiftSettings: settings),
    adapter(
      "InstallerIO",
      [
        "Admin", "API", "Base", "Host", "Identity", "Installer", "Kubernetes",
        "KubernetesIO", "Manifests", "Naming", "Operator", "Replication", "Slices", "Wire",
      ], []),

    // The commands that do a whole job without a file: set a host up, create a slice, export, spread.
    adapter(
      "Everyday",
      [
        "Admin", "API", "Base", "Diagnosis", "DiagnosisIO", "Host", "Installer", "InstallerIO",
        "Kubernetes", "Operator", "Planning", "POSIX", "Replication", "Slices", "Sockets", "Wire",
      ], []),

    // The commands that examine a running ClusterSet, and the dashboard.
    .target(
      name: "Inspection",
      dependencies: [
        "Admin", "API", "Base", "Connections", "Diagnosis", "DiagnosisIO", "Host", "Installer",
        "InstallerIO", "Kubernetes", "KubernetesIO", "POSIX", "Slices",
        .product(name: "HTTPTypes", package: "swift-http-types"),
        .product(name: "Hummingbird", package: "hummingbird"),
        .product(name: "Logging", package: "swift-log"),
      ] + nio("NIOCore"),
      resources: [.embedInCode("Page")], swiftSettings: settings),

    .executableTarget(
      name: "starling",
      dependencies: [
        "Admin", "API", "Base", "CLinux", "Daemon", "Everyday", "Feeds", "Host", "Identity",
        "Inspection", "Installer", "InstallerIO", "Nodes", "Operator", "PeerIO", "Planning",
        "POSIX", "Replication", "Slices", "Sockets", "Tunnel", "TunnelIO", "Wire",
        .product(name: "ArgumentParser", package: "swift-argument-parser"),
        .product(name: "Logging", package: "swift-log"),
        .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
        .product(name: "UnixSignals", package: "swift-service-lifecycle"),
      ] + nio("NIOCore", "NIOPosix"), swiftSettings: settings, linkerSettings: executable),

    // Nodes: an adapter layer of its own, since a plugin that runs for every Pod cannot carry the others.
    .target(
      name: "NodeHost", dependencies: ["Base", "CNode", "Netlink", "NetlinkIO", "Nodes", "POSIX"],
      swiftSettings: settings),
    .executableTarget(
      name: "starling-node",
      dependencies: [
        "Base", "Connections", "ConnectionsIO", "Netlink", "NetlinkIO", "NodeHost", "NodeObjects",
        "Nodes", "POSIX", "Rulesets", "Slices", "SlicesIO",
      ],
      swiftSettings: settings, linkerSettings: nodeExecutable),
    .executableTarget(
      name: "starling-cni", dependencies: ["Base", "NodeHost", "Nodes", "POSIX"],
      swiftSettings: settings, linkerSettings: nodeExecutable),

    .target(
      name: "Simulator",
      dependencies: [
        "Base", "Controller", "Kubernetes", "Membership", "Naming", "NodeObjects", "Nodes",
        "Operator", "Peer", "Planning", "Replication", "SetReconciliation", "Slices", "Standalone",
        "Tunnel",
      ],
      path: "Simulations/Simulator", swiftSettings: settings + optimised),
    .executableTarget(
      name: "starling-sim",
      dependencies: [
        "Base", "Identity", "Membership", "Peer", "Replication", "SetReconciliation", "Simulator",
        "Wire",
        .product(name: "ArgumentParser", package: "swift-argument-parser"),
      ], path: "Simulations", exclude: ["README.md", "failed-seeds.txt", "Simulator", "Mutants"],
      sources: ["starling-sim", "Scenarios"], swiftSettings: settings, linkerSettings: executable),
    // Hostile input for every decoder (`deploy/fuzz`), and how fast the state is.
    .target(name: "CSteps", path: "Tests/FuzzSteps"),
    .executableTarget(
      name: "starling-fuzz",
      dependencies: [
        "Base", "CSteps", "Daemon", "Host", "Identity", "Kubernetes", "Membership", "Naming",
        "Peer", "PeerIO",
        "Replication", "SetReconciliation", "Slices", "Tunnel", "Wire",
        .product(name: "NIOCore", package: "swift-nio"),
      ], path: "Tests/Fuzz", swiftSettings: settings),
    .executableTarget(
      name: "starling-bench",
      dependencies: ["Base", "Host", "Identity", "Peer", "PeerIO", "Replication", "Wire"],
      path: "Tests/Benchmarks", swiftSettings: settings),

    tests("Base"),
    tests("POSIX"),
    tests("Membership", ["Base"]),
    tests(
      "Replication", ["Base", "SetReconciliation"], resources: [.copy("Vectors")], computes: true),
    tests(
      "Slices",
      [
        "Base", "Controller", "Diagnosis", "Migration", "Naming", "Operator", "Planning",
        "Replication", "Rulesets", "Standalone", "Tunnel",
      ]),
    tests("Naming", ["Base", "Slices"]),
    tests(
      "Controller",
      ["Base", "Membership", "Naming", "Peer", "Planning", "Replication", "Slices", "Tunnel"]),
    tests("Tunnel", ["Base", "Simulator"], computes: true),
    tests("Kubernetes", ["Base", "Replication", "Slices"]),
    tests(
      "Operator",
      [
        "Base", "Connections", "Controller", "Kubernetes", "Membership", "Naming", "Netlink",
        "NodeObjects", "Nodes", "Peer", "Planning", "Replication", "Rulesets", "Slices",
        "Standalone", "Tunnel",
      ]),
    tests("Installer", ["Base", "Kubernetes", "Operator", "Planning", "Replication", "Slices"]),
    tests("InstallerIO", ["Base", "Installer", "Kubernetes"]),
    tests("Connections", ["Base", "Netlink", "Slices"]),
    tests(
      "Diagnosis",
      [
        "Base", "Connections", "Kubernetes", "Nodes", "Operator", "Planning", "Replication",
        "Slices", "Tunnel",
      ]),
    tests(
      "Standalone",
      ["Base", "Controller", "Netlink", "Planning", "Replication", "Rulesets", "Slices"]),
    tests("Rulesets", ["Base"]),
    tests("Nodes", ["Base", "Kubernetes", "Netlink", "NodeObjects", "Rulesets", "Slices"]),
    tests(
      "Peer",
      ["Base", "Membership", "Replication", "SetReconciliation", "Simulator", "Slices"],
      computes: true),
    tests("Wire", ["Base", "Membership", "Peer", "Replication", "SetReconciliation"]),

    // The tests of adapters, and what they share.
    .testTarget(
      name: "Fixtures",
      dependencies: [
        "Admin", "API", "Base", "CLinux", "CNode", "Host", "Identity", "KubernetesIO",
        "Replication", "Slices", "Sockets", "TunnelIO", "Wire",
        .product(name: "AsyncHTTPClient", package: "async-http-client"),
        .product(name: "Logging", package: "swift-log"),
        .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
      ] + nio("NIOCore", "NIOHTTP1", "NIOPosix", "NIOSSL"), path: "Tests/Adapters/Fixtures",
      swiftSettings: settings + indexed + [.unsafeFlags(["-Onone"])]),
    adapterTests(
      "Admin",
      [
        "API", "Base", "Daemon", "Host", "Identity", "Installer", "InstallerIO", "Kubernetes",
        "KubernetesIO", "Operator", "PeerIO", "Planning", "POSIX", "Replication", "Slices",
        "Tunnel", "TunnelIO", "Wire",
      ]),
    adapterTests(
      "API",
      [
        "Admin", "Base", "Host", "Identity", "Replication", "Sockets", "TunnelIO",
        .product(name: "AsyncHTTPClient", package: "async-http-client"),
        .product(name: "HTTPTypes", package: "swift-http-types"),
        .product(name: "Logging", package: "swift-log"),
        .product(name: "NIOHTTPTypes", package: "swift-nio-extras"),
        .product(name: "NIOHTTPTypesHTTP1", package: "swift-nio-extras"),
      ] + nio("NIOCore", "NIOEmbedded", "NIOHTTP1", "NIOPosix")),
    adapterTests(
      "Daemon",
      [
        "Admin", "API", "Base", "Controller", "Feeds", "Host", "Identity", "InstallerIO",
        "Kubernetes", "KubernetesIO", "Membership", "Naming", "NodeHost", "NodeObjects", "Nodes",
        "Operator", "Peer", "PeerIO", "Planning", "POSIX", "Replication", "Slices", "Sockets",
        "Tunnel", "TunnelIO", "Wire",
        .product(name: "Crypto", package: "swift-crypto"),
        .product(name: "Logging", package: "swift-log"),
        .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
        .product(name: "SwiftASN1", package: "swift-asn1"),
        .product(name: "X509", package: "swift-certificates"),
      ] + nio("NIOCore", "NIOEmbedded", "NIOHTTP1", "NIOPosix", "NIOSSL", "NIOWebSocket")),
    adapterTests(
      "Host",
      [
        "Base", "NodeHost", "Tunnel", "TunnelIO",
        .product(name: "Logging", package: "swift-log"),
      ]),
    adapterTests(
      "Identity",
      [
        "Base", "Host", "POSIX", "Wire",
      ]),
    adapterTests(
      "PeerIO",
      [
        "Admin", "API", "Base", "Daemon", "Host", "Identity", "Membership", "NodeHost", "Peer",
        "POSIX", "Replication", "Slices", "Sockets", "Standalone", "TunnelIO", "Wire",
        .product(name: "GRDB", package: "GRDB.swift"),
        .product(name: "GRDBSQLite", package: "GRDB.swift"),
        .product(name: "Logging", package: "swift-log"),
      ] + nio("NIOCore", "NIOPosix"),
      resources: [.copy("Network/Messages-0.1.0.txt"), .copy("Storage/Release-0.1.0")]),
    adapterTests(
      "TunnelIO",
      [
        "Base", "CLinux", "Identity", "Operator", "Tunnel",
        .product(name: "Crypto", package: "swift-crypto"),
      ]),
  ]
)

for target in package.targets {
  guard let folder = folders.first(where: { $0.value.contains(target.name) }) else { continue }
  target.path = "Sources/\(folder.key)/\(target.name)"
}

// STARLING_CORES=1 leaves what needs no outside package: the cores, the simulator and their tests. After an edit
// they run within seconds. Give them a build folder of their own: --scratch-path .build-cores
if isCoresAlone {
  func needs(_ target: Target, _ gone: Set<String>) -> Bool {
    target.dependencies.contains { dependency in
      switch dependency {
      case .byNameItem(let name, _), .targetItem(let name, _): gone.contains(name)
      default: true
      }
    }
  }
  package.dependencies = []
  package.products = []
  var gone = Set(package.targets.filter { $0.type == .executable }.map(\.name))
  while let target = package.targets.first(where: { !gone.contains($0.name) && needs($0, gone) }) {
    gone.insert(target.name)
  }
  package.targets.removeAll { gone.contains($0.name) }
}
