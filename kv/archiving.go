package kv

import (
	"time"

	"github.com/ledgerkv/ledgerkv/internal/host/archiver"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// ArchiveOptions configure continuous archiving: periodic incremental backups of a cluster (see
// package [archive]). Set the same options on every node. The node that leads the group with the
// lowest ID backs up all groups that it holds. After a failover, that group's new leader takes over.
// Other nodes back up the groups that it lacks, and those that they find falling behind. So a group is
// archived as long as it has a quorum and one of its nodes has these options.
//
// The writers look for lost files, and copy the affected groups again. [Host.Close] takes a last backup.
// If the nodes don't share the archive, or it has vanished, they report that, and Close fails unless a running
// replica has the writes. A backup by hand begins a vanished archive anew.
//
// A cluster that was restored by hand or recovered takes the archive over with a full backup, once the old one is
// gone. If the old one has another secret, or has made a backup since, that needs archive.BackupOptions.TakeOver.
//
// Empty nodes form no new cluster while the archive holds one, or can't be read. They wait, or with RestoreIfEmpty
// restore it. On a node without peers or seeds, Open fails instead of waiting. To begin anew, use an empty archive.
//
// The cluster keeps accepting writes if archiving fails. The failure is logged, counted in the
// metrics and shown as a warning in the node's status. So that archiving can catch up later, each
// replica delays trimming up to 1 GiB of log entries that are not archived yet.
type ArchiveOptions struct {
	// Storage is the destination, which all nodes must share. Default: no archiving.
	Storage archive.Storage
	// Encrypt encrypts the data before it is archived, and KeyID identifies the encryption key; see
	// [archive.Options]. Default: no encryption.
	Encrypt func(plain []byte) ([]byte, error)
	KeyID   string
	// Interval is the time from the start of one backup to the start of the next. Default 5 s; at
	// least 100 ms. While no group changes, a backup is taken only every three minutes. Lease renewals
	// don't count as changes, because a restore renews all leases.
	Interval time.Duration
	// SnapshotEvery is how old a group's last archived snapshot may get before a backup takes a new
	// one. In between, backups copy the group's new log entries. For details, see
	// [archive.BackupOptions.SnapshotEvery]. Default 24 hours.
	SnapshotEvery time.Duration
	// Keep is how long backups are retained; see archive.Archive.Prune. Keep also applies to manual
	// backups in the same archive. A group whose latest state needs a file older than half of Keep is copied
	// again, so the storage may expire files at twice Keep. Default: nothing is removed.
	Keep time.Duration
	// RestoreIfEmpty restores the archive's latest state when all Peers and Seeds have answered and are empty. A
	// node that alone has lost its disk rejoins instead. If nothing was ever archived, a new cluster starts,
	// unless ClusterID is set. While the archive can't be read, no cluster starts, and Host.WaitJoined and the
	// log say why. Open does not wait for the restore, except on a node without a peer port.
	//
	// Empty nodes join the archive's cluster if it is alive, even if their seeds don't lead to it. They restore at
	// once if it has stopped cleanly, and otherwise after about 20 s without a sign of it. They never restore
	// the archive of a cluster with another secret. See docs/operations/backup.md.
	//
	// The restored cluster appends to the archive, so its first backup is an ordinary increment. It does not if the
	// old one has made a backup since the restore.
	//
	// An archive without the directory "members", such as a copy, can't show whether its cluster is alive. The stores
	// then run no job until stream.ResumeAll is called.
	RestoreIfEmpty bool
	// Decrypt reverses Encrypt, for RestoreIfEmpty and [Host.RestoreGroup]. Each node also tries it in the
	// background when it starts, and warns in its log and status if it fails.
	Decrypt func(stored []byte) ([]byte, error)
}

func (o *ArchiveOptions) validate(p *problems) {
	expectsBackups := o.Encrypt != nil || o.Interval != 0 || o.SnapshotEvery != 0 || o.Keep != 0
	if expectsBackups && o.Storage == nil { // The node would run without backups, and without a warning.
		p.addf("Archive has settings but no Storage")
	}
	if o.Interval != 0 && o.Interval < archiver.MinInterval {
		p.addf("Archive.Interval is %v, expected at least %v", o.Interval, archiver.MinInterval)
	}
	if o.SnapshotEvery < 0 {
		p.addf("Archive.SnapshotEvery is %v, expected 0 or more", o.SnapshotEvery)
	}
	if o.Keep < 0 {
		p.addf("Archive.Keep is %v, expected 0 or more", o.Keep)
	}
}

func (o *ArchiveOptions) validateRestore(p *problems) {
	if o.RestoreIfEmpty && o.Storage == nil {
		p.addf("Archive.RestoreIfEmpty is set, but Archive has no Storage")
	}
	if o.RestoreIfEmpty && o.Encrypt != nil && o.Decrypt == nil {
		p.addf("Archive.RestoreIfEmpty needs Archive.Decrypt, because the archive is encrypted")
	}
}
