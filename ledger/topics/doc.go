// Package topics is an index over a log group that carries the messages of many topics, as a
// broker's commit log does: it finds a message by topic, queue and offset, by time, and by key.
//
// Each replica derives the index from its own log, and it is never replicated. The program says by
// Options.Parse which message an entry holds. Open then follows the log, and indexes entries once
// they are committed. The index keeps where a message is, never what is in it.
//
//	index, err := topics.Open(topics.Options{Dir: dir, Log: group, Parse: parse}) // group: a *node.Group
//	places, err := index.From(topics.Queue{Topic: "orders", ID: 3}, offset, 32, nil)
//	body, err := index.Body(places[0])
//
// # Offsets
//
// The program numbers the messages of a queue, and writes the offset into each of them, so that it
// survives a trim. Offsets rise along the log; there may be gaps. A message whose offset is not
// above all earlier ones of its queue is left out, and counted in Status.
//
// A queue is known as long as the log holds a message of it. So before retention removes the last
// message of an idle queue, the program has to keep the queue's next offset elsewhere, as in a
// store. Otherwise it would begin at 0 again, and consumers that are further on would miss
// messages.
//
// A replica that becomes leader has to index what earlier leaders wrote before it gives out
// offsets: see [Index.WaitIndexed].
//
// # Memory and files
//
// The newest part of the index is in memory. Once it covers Options.FileBytes of the log, or has
// half a million messages, it becomes an immutable file (docs/format.md, "Topic index file"). A
// start reads only the log behind the last file. Memory holds besides up to 64 MiB of the newest
// files, and 24 bytes for each queue in each file. After a start a page of those files gets there
// when it is first read; a find in an older file reads and checks a page each time. A file goes
// when the log has been trimmed past it.
//
// A file that is missing, damaged or of another log is made again from the log. While the disk is
// full, indexing goes on in memory, up to twice what a file takes, and then waits; Status and the
// log say so.
//
// # Threads
//
// All methods of Index may be called from any goroutine. One goroutine follows the log (follow.go),
// another one writes and removes files (store.go).
package topics
