package txscope

import (
	"context"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// MaxBufferedGets is the most keys that a GetBuffer reads at a time.
const MaxBufferedGets = 64

// GetBuffer is reusable memory for a transaction of gets and for its result, like the buffer of Store.GetInto.
// It is not safe for concurrent use. A store calls Results and Bytes, which also work on nil.
type GetBuffer struct {
	gets    [MaxBufferedGets]model.Op
	results [MaxBufferedGets]model.OpResult
	count   int
	data    [32 << 10]byte
	used    int
}

type getBufferKey struct{}

// Get reads up to MaxBufferedGets keys in one transaction. The result is valid until Reset, which must come before
// the next Get. REQUIRES: RetainsNoRequest(db).
func (b *GetBuffer) Get(
	ctx context.Context, db model.DB, keys [][]byte, level model.ReadLevel,
) (model.TxnResult, error) {
	b.count = len(keys)
	for i, key := range keys {
		b.gets[i] = model.Get(key)
	}
	return db.Txn(context.WithValue(ctx, getBufferKey{}, b), model.Do(b.gets[:b.count]...).At(level))
}

// Reset makes the memory available again.
func (b *GetBuffer) Reset() {
	clear(b.gets[:b.count])
	clear(b.results[:b.count])
	b.count = 0
	b.used = 0
}

// GetBufferOf returns the buffer whose Get has requested ops, or nil. Another transaction with the same context, such
// as one of a tracer, gets none: its results belong to its caller.
func GetBufferOf(ctx context.Context, ops []model.Op) *GetBuffer {
	b, _ := ctx.Value(getBufferKey{}).(*GetBuffer)
	if b == nil || len(ops) == 0 || &ops[0] != &b.gets[0] {
		return nil
	}
	return b
}

// Results returns n zero results.
func (b *GetBuffer) Results(n int) []model.OpResult {
	if b == nil {
		return make([]model.OpResult, n)
	}
	clear(b.results[:n]) // The store may repeat a read.
	return b.results[:n]
}

// Bytes returns an empty slice with a capacity of n, or nil if there is no room.
func (b *GetBuffer) Bytes(n int) []byte {
	if b == nil || n > len(b.data)-b.used {
		return nil
	}
	start := b.used
	b.used += n
	return b.data[start:start:b.used]
}
