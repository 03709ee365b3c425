// Package stream processes the messages of a stream exactly once, on an embedded or a remote store.
//
//	err := stream.Consume(ctx, db, "orders", "billing", func(tx *kv.Tx, msg stream.Message) error {
//		tx.Add([]byte("billed"), 1)
//		tx.Append("invoices", msg.Body)
//		return nil
//	})
//
// A consumer is a named offset in a stream, kept in the store. [Consume] calls your handler
// function for each message. The handler's writes, the messages that it appends and the consumer's
// new offset commit in one transaction. The handler may run again if that transaction does not
// commit, so effects outside tx happen at least once.
//
// You can run the same consumer in several processes. Each call of Consume is an instance of the
// consumer. One instance is active, and another takes over when the active instance fails. A
// consumer never skips a message, unless [Options.OnFailure] or [Options.OnGap] allows it.
// [Consumers] reports each consumer's lag (the number of unhandled messages) and current error.
//
// To append or read messages without a consumer, use DB.Stream of package kv. To append in a
// transaction, use Tx.Append. docs/streams.md is the guide.
package stream
