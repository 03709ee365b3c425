package txn_test

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/kv"
)

func ExampleTx_Append() {
	ctx, db, done := exampleStore()
	defer done()

	check(kv.Update(ctx, db, func(tx *kv.Tx) error {
		tx.Put([]byte("orders/7"), []byte("paid"))
		tx.Append("order-events", []byte("order 7 was paid")) // both, or neither
		return nil
	}))

	page, err := db.ReadStream(ctx, "order-events", kv.StreamReadOptions{})
	check(err)
	fmt.Println(string(page.Messages[0].Body))
	// Output: order 7 was paid
}
