// Package archiver is the background job that backs a cluster up continuously, as kv.ArchiveOptions describes.
// Package kv/archive has the archive's format; this package decides when to back up, and on which node.
//
// A kv.Host makes an [Archiver] with [New], calls [Archiver.Hold] for each group that it opens, and then
// [Archiver.Start]. When it closes, [Archiver.Finish] takes a last backup. The job sees the host only through [Host].
// [Archiver.CheckIn] comes first, and keeps a record of the node in the archive. From those records an [Inquiry] learns
// whether an automatic restore may begin, and [Latest] finds the backups that it reads.
//
// Nodes coordinate only through the archive, so two of them may write one group at the same time. That wastes work,
// but is safe. Most tests need whole hosts, and are in kv/internal/tests/archives.
package archiver
