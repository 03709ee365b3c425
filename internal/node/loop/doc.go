// Package loop has the parts from which a node's event loops are built. It knows nothing of Raft groups or files.
//
// A [Loop] does a bounded amount of work in each turn, and sleeps until it is notified. Other goroutines give it work
// through a [Mailbox] or a [Worklist], and follow its progress in a [Watermark]. The [Ticker] wakes the loops whose
// timers are due, and the [Watchdog] reports a [Task] that has stalled.
//
// A loop has a goroutine of its own in a running node. The simulator instead calls [Loop.Turn] for all loops on one
// goroutine, in any order. These rules make both work:
//
//   - Only a loop's own turns use its state.
//   - A turn never waits for another loop's next turn.
//   - A sender publishes its work before it notifies, and a loop clears the notification before it looks for work. So
//     no work is missed, and a turn may find none.
package loop
