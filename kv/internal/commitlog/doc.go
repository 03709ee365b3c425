// Package commitlog implements the log API on a node.Group, with the types and errors of package
// kv/model. The embedded kv.Log and the handlers of the client port both call it.
package commitlog
