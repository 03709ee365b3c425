package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// Order is a message of the stream "orders".
type Order struct {
	ID, Customer string
	Cents        int64
}

// Invoice is a message of the stream "invoices".
type Invoice struct {
	Order
	Number uint64
}

var invoices = stream.NewWith[Invoice]("invoices", table.JSON{})

// place stores an order and publishes it, or does neither. Repeating it has no effect.
func place(ctx context.Context, db kv.DB, order Order) error {
	return kv.Update(ctx, db, func(tx *kv.Tx) error {
		key := []byte("order/" + order.ID)
		if _, err := tx.Get(key); !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		body, err := json.Marshal(order)
		tx.Put(key, []byte("placed"))
		tx.Append("orders", body)
		return err
	})
}

// bill charges the customer of an order, and publishes the invoice. It does not check for duplicates,
// because its transaction also advances the consumer.
func bill(tx *kv.Tx, msg stream.Message) error {
	var order Order
	if err := json.Unmarshal(msg.Body, &order); err != nil {
		return err
	}
	tx.Put([]byte("order/"+order.ID), []byte("billed"))
	tx.Add([]byte("owed/"+order.Customer), order.Cents)
	invoices.Append(tx, Invoice{Order: order, Number: msg.Offset + 1}, stream.Key(order.Customer))
	return nil
}

// notify puts a line into the inbox of an invoice's customer, which is a stream too. Workers call it for
// many customers at a time, so it could also wait for a mail server.
func notify(ctx context.Context, job stream.Job[Invoice]) error {
	invoice := job.Value
	return job.Commit(ctx, func(tx *kv.Tx) error {
		tx.Append("inbox/"+invoice.Customer,
			fmt.Appendf(nil, "invoice %d: %d cents for order %s", invoice.Number, invoice.Cents, invoice.ID))
		return nil
	})
}
