package ours

import (
	"context"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// row is the value of the table workloads.
type row struct {
	Owner, State string
	Cost         int
	Payload      []byte
}

var (
	rows     = table.New[string, row]("rows")
	rowKinds = []load.Kind{load.RowPut, load.RowGet, load.RowGetRaw, load.RowGetDecode}
)

// doRow does an operation of rowKinds. A missing row is an error, because it costs no decoding.
func doRow(ctx context.Context, db kv.DB, op *load.Op) (load.Done, error) {
	switch op.Kind {
	case load.RowPut:
		err := rows.On(db).Put(ctx, string(op.Key), row{Owner: "alice", State: "queued", Cost: 3, Payload: op.Value})
		return load.Done{Items: 1, Bytes: len(op.Value)}, err
	case load.RowGet:
		r, err := rows.On(db).Get(ctx, string(op.Key))
		return load.Done{Items: 1, Bytes: len(r.Payload)}, err
	}
	item, err := db.Get(ctx, []byte("rows/row/"+string(op.Key)))
	if err != nil || op.Kind == load.RowGetRaw {
		return load.Done{Items: 1, Bytes: len(item.Value)}, err
	}
	var r row
	err = msgpack.Unmarshal(item.Value, &r)
	return load.Done{Items: 1, Bytes: len(r.Payload)}, err
}
