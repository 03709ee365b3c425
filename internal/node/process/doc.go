// Package process holds what all parts of one run of a node share. It refers to none of those parts.
//
// [Process] has the options, the watched hooks, the ticks and the list of loops. It starts the node's goroutines, and
// waits for them when the node closes. [Self] is what has been decided about the node: its ID, its [MemberState], its
// cluster and its timeline. The fence refuses writes while another cluster serves in the place of the node's own.
//
// The package has no loop. Any goroutine may use a Process once its loops have been added, and only the ticker counts
// ticks. The layers above write Self and the fence, and the replicas read them without a lock.
//
// Invariants:
//
//   - The options, the boot number and the directory's UUID never change.
//   - A node takes part in no group unless [Self.Admitted]. With a new directory, it may have forgotten its votes.
//   - Whoever admits the node calls [Process.WakeLoops], because the loops have put off their work until then.
//   - When [Process.StopLoops] returns, all loops and all functions of [Process.Background] have ended.
package process
