// Package console serves the read-only data pages of the admin port: keys, values and their history,
// changes, streams, logs, leases, locks and backups. docs/operations/console.md is the user's guide.
//
// Each page is one bounded read through package service, with the viewer's rights. A live page
// polls for new rows, so every update is authorized again and the node keeps no state for it. User
// data reaches the HTML only through the functions in bytes.go.
package console
