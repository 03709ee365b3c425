// Package watermill implements Watermill's Publisher and Subscriber on streams, for an embedded store
// or a client.
//
//	sub := watermill.NewSubscriber(db, "billing", stream.WorkOptions{})
//	router.AddHandler("bill", "orders", sub, "invoices", watermill.NewPublisher(db), bill)
//
// A topic is a stream, and a consumer group is a consumer of [stream.Typed.Work]. A message's payload
// is its body, and its UUID and metadata are headers. [NewTxPublisher] publishes in a transaction.
//
// Delivery is at least once. A group receives a topic's messages in order, one at a time, unless they
// have a [Key]. The delays of Watermill's package delay are supported. It records whole seconds, so a
// delay is up to a second longer.
package watermill
