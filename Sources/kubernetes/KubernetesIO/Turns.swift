internal import Synchronization

/// Lets a limited number of tasks work at once. The others wait in the order of their arrival.
final class Turns: Sendable {
  private struct State {
    var free: Int
    var waiting: [(ticket: Int, task: CheckedContinuation<Void, any Error>)] = []
  }

  private let state: Mutex<State>
  private let tickets = Atomic(0)

  init(_ limit: Int) {
    state = Mutex(State(free: limit))
  }

  /// Waits for a turn, which the caller has to `give` back.
  ///
  /// - Throws: `CancellationError`; the caller then has no turn.
  func take() async throws {
    let ticket = tickets.wrappingAdd(1, ordering: .relaxed).newValue
    try await withTaskCancellationHandler {
      try await withCheckedThrowingContinuation { (task: CheckedContinuation<Void, any Error>) in
        let result = state.withLock { state -> Result<Void, any Error>? in
          if Task.isCancelled { return .failure(CancellationError()) }
          guard state.free > 0 else {
            state.waiting.append((ticket, task))
            return nil
          }
          state.free -= 1
          return .success(())
        }
        if let result { task.resume(with: result) }
      }
    } onCancel: {
      let task = state.withLock { state -> CheckedContinuation<Void, any Error>? in
        guard let index = state.waiting.firstIndex(where: { $0.ticket == ticket }) else {
          return nil
        }
        return state.waiting.remove(at: index).task
      }
      task?.resume(throwing: CancellationError())
    }
  }

  func give() {
    let next = state.withLock { state -> CheckedContinuation<Void, any Error>? in
      guard state.waiting.isEmpty else { return state.waiting.removeFirst().task }
      state.free += 1
      return nil
    }
    next?.resume()
  }
}
