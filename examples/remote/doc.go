// Package remote holds the code of the Go client guide, docs/guides/client.md, as runnable examples. Each
// one starts a single node on a free port and calls it through package client:
//
//	go test -v ./examples/remote
package remote
