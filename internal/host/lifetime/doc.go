// Package lifetime has the phases of a kv.Host and of its successive nodes, and the goroutines that end with them. The
// other packages of the host ask a [Lifetime] for the current node and for their contexts. Only package runner, and
// kv.Host.Stop, end a phase.
//
// A host has three phases, each with a context that is done when the phase has ended:
//
//   - [Lifetime.Closing] ends when the shutdown begins. Nothing starts afterwards.
//   - [Lifetime.Graceful] ends when the steps that need a running node are over, or are cut short.
//   - The context of the jobs ends last, because those steps need some of the jobs.
//
// A host that starts over replaces its node. [Lifetime.NodeClosing] and the jobs of [Lifetime.GoWithNode] then end, and
// the host's own phases go on.
//
// A job or a caller is registered only under the lock under which its closing phase ends. So a wait that follows the
// end of that phase misses none.
package lifetime
