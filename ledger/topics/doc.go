// Package topics indexes a log that carries the messages of many topics, like a broker's commit
// log. A topic is divided into numbered queues (partitions). The index finds messages by their
// offset in a queue, by time, and by key.
//
//	index, err := topics.Open(topics.Options{Dir: dir, Log: group, Parse: parse}) // group: a *node.Group
//	places, err := index.From(topics.Queue{Topic: "orders", ID: 3}, offset, 32, nil)
//	body, err := index.Body(places[0])
//
// The index is not replicated: each replica derives it from its own log. The index reads the log as
// it grows, and passes each committed data entry to Options.Parse to learn which message the entry
// holds. The index stores only the locations of messages, not their contents. Lookups see only the
// entries that have been indexed. An [Index] is safe for concurrent use.
//
// # Offsets
//
// Your program assigns each message an offset in the message's queue. Store that offset in the
// message itself, so that offsets stay the same when the log is trimmed. A queue's offsets must
// increase along the log, and may have gaps. The index skips a message whose offset is not greater
// than all earlier offsets in its queue. [Status.LeftOut] counts the skipped messages.
//
// Once all of a queue's messages have been trimmed, the index no longer reports the queue or its
// next offset. Before retention removes the last message of an idle queue, save the queue's next
// offset elsewhere, for example in a key-value store. If your program restarts the queue's offsets
// at 0, the queue's consumers miss messages.
//
// A new leader must index the entries of earlier leaders before it assigns offsets; see
// [Index.WaitIndexed].
//
// # Memory and files
//
// The newest part of the index is in memory. That part is written to an immutable file
// (docs/internals/format/log.md, "Topic index file") once it covers Options.FileBytes bytes of the log. It is
// written earlier if it holds about half a million messages or a million keys. At startup, the
// index reads only the part of the log that its files do not cover. A file is deleted when the log
// has been trimmed past the entries that the file covers.
//
// The index also caches up to 64 MiB of the newest files, loading each page on first use. In
// addition, the index keeps 24 bytes in memory for each queue in each file. A lookup by offset in a
// file that is not cached normally reads one page from disk.
//
// An index file that is missing, damaged or from another log is rebuilt from the log. While the
// disk is full, indexing continues in memory. Indexing pauses if the in-memory part grows to twice
// its normal limit. [Index.Status] and Options.Logger report the pause.
package topics
