// Package lookup resolves host names for callers whose deadlines are shorter than a lookup.
//
// By default, Go's resolver waits 5 s for each name server, tries each twice, and repeats that for each search
// domain. It abandons a lookup when its only caller gives up, and remembers nothing. So a caller that retries with a
// deadline of 2 s never reaches the second server while the first is down. A [Table] lets each lookup run to its
// end, and keeps the result for the next attempt. While DNS answers promptly, every caller gets a new answer.
package lookup
