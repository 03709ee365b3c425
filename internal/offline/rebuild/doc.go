// Package rebuild writes replicas outside a node's loops, and makes them begin a new timeline
// (docs/internals/adr/0012). Restores and recoveries call [Dir.Build], [Timeline.Follow] and [Dir.Begin] for each
// group, and then [Dir.Publish].
package rebuild
