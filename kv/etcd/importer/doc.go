// Package importer copies the keys, leases, users and roles of an etcd cluster into a store. The
// source is a running etcd ([Dial], [FromEtcd], [Follow]) or a file from "etcdctl snapshot save"
// ([FromSnapshot]). The command "ledgerkv import-etcd" uses this package.
//
// The import first reads all keys into temporary files and checks them, without writing any key to
// the store. If possible, it then raises the store's revision above etcd's revision, so that no
// client sees a revision go back. The keys get new create and mod revisions, in the same order as
// in etcd. A lock therefore keeps its holder and its queue of waiters. Live leases keep their IDs
// and their TTLs, up to [model.MaxLeaseTTL]. While the import runs, it renews the copied leases.
// Old revisions and the keys' version numbers are not copied. No other client may write to the
// store during the import.
//
// Users and roles are copied before the keys; Follow copies root first, and the others when it ends. If etcd
// requires authentication, that enables it in the store; see [Users]. Until the import returns, a client
// then logs in with a temporary token of root, even without TLS. If a node has several stores, only one of them holds
// the users who can log in; see server.PortOptions.Users. etcd stores only hashes of passwords, so
// the import can copy only the password that you supply in [DialOptions.Password]. [Options.Warn]
// reports the users, roles and passwords that are left out.
package importer
