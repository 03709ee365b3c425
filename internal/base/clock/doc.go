// Package clock measures elapsed time, including time during which the machine was suspended.
//
// Go's monotonic clock stops while a Linux machine or a Mac sleeps. After it resumes, something
// that is hours old would look fresh on that clock: for example, a lease that has expired on every
// other node. [Clock.Now] counts those hours. Package node, its stores and package client use it.
//
// Timeouts for other nodes, and all timers, use Go's clock instead. A process that was suspended
// cannot conclude that the others were silent, and an answer that arrived meanwhile is waiting in a
// buffer. [Sleep] and [Backoff] pace retries and polls.
package clock
