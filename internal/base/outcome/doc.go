// Package outcome decides how long a write waits for its outcome after its leader is lost.
//
// A caller that can try again, such as a port's client or a session, is best served by an early "uncertain". Any
// other caller could do nothing with that answer, so it waits until its deadline. A [Wait] carries that choice from
// the caller's context to the node.
package outcome
