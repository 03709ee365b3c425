// Package remote holds the code of docs/guides/client.md and docs/guides/keys.md as runnable examples. They
// start a single node on a free port, and call it through package client:
//
//	go test -v ./examples/remote
package remote
