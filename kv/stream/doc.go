// Package stream processes the messages of a stream exactly once, on an embedded or a remote store.
//
//	err := stream.Consume(ctx, db, "orders", "billing", func(tx *kv.Tx, msg stream.Message) error {
//		tx.Add([]byte("billed"), 1)
//		tx.Append("invoices", msg.Body)
//		return nil
//	})
//
// A consumer is a named reader of a stream. The store keeps the offset that the consumer has
// reached. [Consume] calls your handler function for each message. One transaction commits the
// handler's writes and appends together with the consumer's new offset. The handler may run again
// if that transaction does not commit, so side effects outside tx can happen more than once.
//
// You can run the same consumer in several processes. Each call of Consume is an instance of the
// consumer. One instance is active, and another takes over when the active instance fails. A
// consumer never skips a message, unless [Options.OnFailure] or [Options.OnGap] allows it.
// [Consumers] reports each consumer's lag (the number of unhandled messages) and current error.
//
// For handlers that call other systems, use [Typed.Work]. It handles messages in parallel on all
// instances, with retries, delays and dead letters; see docs/guides/workers.md.
//
// To append or read messages without a consumer, use DB.Stream of package kv. To append in a
// transaction, use Tx.Append. docs/guides/streams.md is the guide.
package stream
