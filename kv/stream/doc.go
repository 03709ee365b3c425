// Package stream handles the messages of a stream, on an embedded or a remote store. It has two ways to do so.
//
// # Workers
//
// For a handler that calls other systems, use [Typed.Work]. It runs jobs in parallel on all replicas, in order by key,
// with retries, delays and dead letters. A handler runs at least once for each job.
//
//	var emails = stream.New[Email]("emails")
//
//	err := emails.Work(ctx, db, "sender", stream.WorkOptions{}, func(ctx context.Context, job stream.Job[Email]) error {
//		return send(ctx, job.Value)
//	})
//
// [Typed.Append] adds a job in a transaction, and [Typed.Periodic] on a schedule. [Jobs] and [DeadLetters] show what is
// unfinished. docs/guides/workers.md is the guide.
//
// # Consume
//
// For a handler that only changes the store, use [Consume]. One transaction commits the handler's writes together
// with the consumer's new offset, so those writes happen exactly once. The handler runs again if that transaction does
// not commit, so effects outside tx can happen more than once. Consume fails at a message with a delay.
//
//	err := stream.Consume(ctx, db, "orders", "billing", func(tx *kv.Tx, msg stream.Message) error {
//		tx.Add([]byte("billed"), 1)
//		tx.Append("invoices", msg.Body)
//		return nil
//	})
//
// Each call of Consume is an instance of the consumer. One instance is active, and another takes over when it fails.
// A consumer never skips a message, unless [Options.OnFailure] or [Options.OnGap] allows it. docs/guides/streams.md is
// the guide.
//
// [Consumers] reports the lag and the current error of both kinds of consumer. To append or read messages without a
// consumer, use DB.Stream of package kv, or Tx.Append and Tx.Messages in a transaction.
package stream
