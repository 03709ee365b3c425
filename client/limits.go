package client

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// MaxRequestBytes limits the total size of a request. A second limit applies to each log entry: it
// must fit in a quarter of a segment (log file). For the resulting limit on values, see
// 4,088 KiB.
const MaxRequestBytes = rpc.DefaultMaxFrame

// maxGroupBytes is the maximum length of a group's name. maxClusterBytes is the longest cluster
// name that fits in the handshake.
const (
	maxGroupBytes   = 255
	maxClusterBytes = 3 << 10
)

// checkSize refuses a request that is too large to be sent. most is the usual limit of a group.
func checkSize(field string, most, bytes int) error {
	if bytes <= MaxRequestBytes {
		return nil
	}
	return &InvalidError{
		Field:   field,
		Err:     ErrTooLarge,
		Problem: fmt.Sprintf("expected at most %d bytes, found %d", most, bytes),
	}
}

// sizeOf is the size of a transaction's keys, values and messages.
func sizeOf(t Txn) int {
	bytes := 0
	for i := range t.Compares {
		bytes += len(t.Compares[i].Key) + len(t.Compares[i].To) + len(t.Compares[i].Value)
	}
	for _, ops := range [2][]model.Op{t.Success, t.Failure} {
		for i := range ops {
			bytes += len(ops[i].Key) + len(ops[i].Value) + len(ops[i].Stream)
			for _, h := range ops[i].Headers {
				bytes += len(h.Name) + len(h.Value)
			}
			if ops[i].Txn != nil {
				bytes += sizeOf(*ops[i].Txn)
			}
		}
	}
	return bytes
}
