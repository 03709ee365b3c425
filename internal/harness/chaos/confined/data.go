package main

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv"
)

const dataDir = "data"

func clientAddress(node int) string { return testproc.Loopback(17401 + 10*node) }
func peerAddress(node int) string   { return testproc.Loopback(17402 + 10*node) }
func etcdAddress(node int) string   { return testproc.Loopback(17404 + 10*node) }
func adminAddress(node int) string  { return testproc.Loopback(17403 + 10*node) }

// withStore opens the node around some calls. "ledgerkv server" can open the same directory.
func withStore(calls func(context.Context, *kv.Store) error) func(context.Context) error {
	return func(ctx context.Context) error {
		db, err := kv.Open(kv.Options{
			Dir: dataDir, Engine: kv.EngineKind(*engineOf), Node: "n1",
			Peers:  []kv.Peer{{ID: "n1", Address: peerAddress(1)}},
			Groups: []kv.GroupOptions{kv.LogGroup(2, "log")},
		})
		if err != nil {
			return err
		}
		return errors.Join(calls(ctx, db), db.Close())
	}
}

// keyMiB returns the size of the values in keys. With their overhead, they fill about 90% of a B-tree.
func keyMiB() int {
	if kv.EngineKind(*engineOf) == kv.BTree {
		return 56
	}
	return *dataMiB
}

// values yields about mib MiB of numbered, incompressible values. Most values are small, which finds a cost for each
// item. Most bytes are in large ones, which are cheap to write and find a batch that is limited only by its length.
func values(mib int) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		random := rand.NewChaCha8([32]byte{})
		number := 0
		for _, part := range []struct{ count, bytes int }{{mib * 256, 100}, {mib * 26, 30_000}, {mib / 4, 1_000_000}} {
			for range part.count {
				value := make([]byte, part.bytes)
				_, _ = random.Read(value)
				if !yield(number, value) {
					return
				}
				number++
			}
		}
	}
}

// valueCount returns how many values there are in values(mib).
func valueCount(mib int) int { return mib*256 + mib*26 + mib/4 }

// batches groups values into batches that fit into a transaction.
func batches(mib int) iter.Seq[[][]byte] {
	return func(yield func([][]byte) bool) {
		var batch [][]byte
		bytes := 0
		for i, value := range values(mib) {
			batch = append(batch, value)
			bytes += len(value)
			if len(batch) < 500 && bytes < 900_000 && i < valueCount(mib)-1 {
				continue
			}
			if !yield(batch) {
				return
			}
			batch, bytes = nil, 0
		}
	}
}

// take reads n elements of a sequence, and keeps none.
func take[T any](n int, all iter.Seq2[T, error]) error {
	found := 0
	for _, err := range all {
		found++
		if err != nil || found == n {
			return err
		}
	}
	return fmt.Errorf("expected %d elements, found %d", n, found)
}

// errorOf drops a call's result.
func errorOf[T any](_ T, err error) error { return err }
