// Package server runs one broker of a group. [Open] starts it.
//
// A [Broker] holds what every role needs: the replicas of the log and the store, the index, the
// ports and the connected clients. While the broker leads the log it also has a master, which holds
// the state of one term and does the writing. Start reading at handle.go, which dispatches the requests.
package server
