// Package service is the one path that the requests of all ports take. A port decodes a request
// into a [Request], passes it to [Do] with the call that serves it, and encodes the result. Do
// applies every policy, so a policy written here holds at every port.
//
// One [Service] serves all ports of a node. The simulator runs [Request.Decide] and
// [Request.After], which never wait.
package service
