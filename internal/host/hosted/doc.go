// Package hosted has the list of a host's groups, which kv.Host.Groups returns. Package opener fills the [List], and
// the other parts of the host read it.
//
// A group is declared if the host's settings have it, and is otherwise created: made at run time, through the catalog.
// The declared groups come first, in the order of their [Settings].
//
// To publish a group is to change the list, and then to tell the monitor and the [Listener]. Changes are published one
// at a time, and none once the node is closing. So a port never learns of a group after its shutdown has begun.
package hosted
