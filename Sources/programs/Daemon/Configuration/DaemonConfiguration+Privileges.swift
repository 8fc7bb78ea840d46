internal import Base
internal import DiagnosisIO
internal import Glibc
internal import Sockets

extension DaemonConfiguration {
  /// Returns why a platform that no option names cannot start without privileges; `nil` if it can, or if one names it.
  ///
  /// Releases before 0.3.0 ignored `standalone.*` without `platform`, so their unprivileged peers can have such options.
  public var obstacleOfImpliedPlatform: String? {
    guard isPlatformImplied, !HostExamination.mayAdministerNetwork else { return nil }
    let closed = standalone.dnsListen.first { PortCheck.error(binding: $0, SOCK_DGRAM) == EACCES }
    if let closed { return "this user cannot listen on \(closed)" }
    guard let file = standalone.services, access(file, R_OK) != 0, errno == EACCES else {
      return nil
    }
    return "this user cannot read \(file)"
  }
}
