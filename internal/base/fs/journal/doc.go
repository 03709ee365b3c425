// Package journal is a file system in which one flush makes the writes to many files durable.
//
// Flushing each file separately costs a round trip to the device, and the CPU time of a flush, for every
// file. FS.Sync instead copies the files' writes since their last flush to one more file, the
// journal, and flushes only that. The writes also go to the files themselves, in the page cache.
// When the journal is full, the files are flushed and the journal starts over (a checkpoint). Open
// replays the journal into the files. docs/internals/format/directory.md, "Journal", specifies the format.
//
// After Open, each file is in a state that a power failure could have left without a journal:
// flushed writes are present, and unflushed ones may be partly present. These rules ensure that a
// replay never overwrites newer durable data:
//
//   - A file that has writes in the journal is flushed through the journal until the next
//     checkpoint.
//   - Changes of names and lengths, and zero-filling, are not journaled. A checkpoint is made before
//     such a file is renamed or removed, and before a written part of it is truncated or zeroed.
//   - A file is journaled only after it has been flushed directly since it was opened. So its length
//     and its earlier writes are durable.
package journal
