// Package importer copies the keys, leases, users and roles of an etcd cluster into a store. The
// source is a running etcd ([Dial], [FromEtcd], [Follow]) or a file from "etcdctl snapshot save"
// ([FromSnapshot]). The command "ledgerkv import-etcd" uses this package.
//
// All keys are read into temporary files and checked before any key is written. The store's
// revision is then raised above etcd's revision if possible, so that no client sees a revision go
// back. Create and mod revisions are renumbered but keep their order, so a lock keeps its holder
// and its queue of waiters. Leases keep their IDs and TTLs, and the import renews them until it
// ends. Old revisions and the keys' version numbers are not copied. No other client may write to
// the store during the import.
//
// Users and roles are copied last. If etcd requires authentication, copying the users enables
// authentication in the store; see [Users]. A node with several stores takes its users from only
// one store; see server.PortOptions.Users. The only password that can be copied is
// [DialOptions.Password]. [Options.Warn] reports the users, roles and passwords that are left out.
package importer
