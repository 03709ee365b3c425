// Package backupfile backs up a remote store to one file and restores it, as "ledgerkv backup FILE" and
// "ledgerkv restore FILE" do:
//
//	written, err := backupfile.Write(ctx, from, w, backupfile.WriteOptions{})
//	restored, err := backupfile.Restore(ctx, to, r, backupfile.RestoreOptions{})
//
// The file has the format of kv.Store.Backup. It holds keys, leases, users and quotas, but no streams or logs, so
// Write refuses a store with streams. [client.Client.Backup] includes those.
package backupfile
