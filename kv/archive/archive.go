package archive

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// Archive holds the backups of one cluster in a Storage. It is safe for concurrent use.
type Archive struct {
	storage Storage
	opts    Options
	// partBytes is the size at which a data file is closed, and pageParts the number of parts that an
	// index file lists.
	partBytes, pageParts int
	// uploadFiles is the number of files that a backup may store in the background.
	uploadFiles int
	// seen is the manifest that was last read or written.
	seen atomic.Pointer[seenManifest]
	// won is the name of the manifest that this Archive has committed last, until the next commit uses it. reserved is
	// the highest name that was reserved in the last listing.
	won, reserved atomic.Pointer[string]
	// found is the result of the last Check.
	found atomic.Pointer[checker]
	// nextSweep is when Prune looks for abandoned files again, in Unix nanoseconds.
	nextSweep atomic.Int64
}

// Options are the settings of an Archive. All are optional.
type Options struct {
	// Encrypt encrypts each data file, that is, each file that holds part of a snapshot or of a
	// log. The archive's metadata files are not encrypted, and contain none of your keys or values.
	// Backup and Prune read only the metadata files, so they never need Decrypt. Once an archive
	// has encrypted files, Backup requires Encrypt.
	Encrypt func(plain []byte) ([]byte, error)
	// KeyID is a name for the encryption key that Encrypt uses. The name is stored unencrypted.
	// When KeyID changes or encryption is turned on, the next backup is a full one. Restoring that
	// backup needs only the new key. Until it is complete, the latest state needs both keys.
	KeyID string
	// Decrypt reverses Encrypt. It is called from several goroutines.
	Decrypt func(stored []byte) ([]byte, error)
	// Progress is called repeatedly while snapshot and log files are written or read.
	Progress func(Progress)
	// Salvage lets [Archive.Open] succeed if one copy of the manifest is damaged or missing. The
	// manifest is the file that lists the archive's contents, and an archive has two copies of it.
	Salvage bool
}

// key identifies how new files are encrypted. It is empty if they are not.
func (o *Options) key() string {
	if o.Encrypt == nil {
		return ""
	}
	return cmp.Or(o.KeyID, "unnamed")
}

// Progress is a progress report of Backup, Verify or a Reader.
type Progress struct {
	// Group is the group whose files are being written or read.
	Group string
	// Done is the number of bytes written to or read from the Storage so far. Total is an estimate
	// of Done's final value, or 0 if there is no estimate.
	Done, Total int64
}

// New returns an Archive that uses storage. It does not access the storage.
func New(storage Storage, opts Options) *Archive {
	return &Archive{storage: storage, opts: opts, partBytes: 8 << 20, pageParts: 32, uploadFiles: maxUploads}
}

var (
	// ErrEmpty means that the storage holds no finished backup.
	ErrEmpty = errors.New("archive: there is no backup at this location")
	// ErrOtherCluster means that the archive's backups don't match the cluster that is being backed
	// up. For example, they are backups of a different cluster. The error also occurs if you back
	// up an old cluster after its restored or recovered replacement has taken over the archive, and
	// if you back up that replacement before it has done so; see BackupOptions.TakeOver.
	ErrOtherCluster = errors.New("archive: it holds the backups of another cluster")
	// ErrNotHeld, as a GroupState.Err, means that another node has to back up the group. Even a first backup
	// then records the other groups, so that several nodes can complete it together.
	ErrNotHeld = errors.New("archive: the group is on other nodes; back it up there, or through a client")
	// ErrOutOfRange means that the archive does not cover the requested time or revision.
	ErrOutOfRange = errors.New("archive: no backup covers that point")
	// ErrEncrypted means that the archive is encrypted, and a required option is not set. Reading
	// data requires Options.Decrypt. Backup requires Options.Encrypt.
	ErrEncrypted = errors.New("archive: it is encrypted, and no key was given")
	// ErrNoMajority means that a group has no leader, so the replica to be backed up may lack
	// acknowledged writes. See BackupOptions.AllowUnconfirmed.
	ErrNoMajority = errors.New("archive: no majority has confirmed the state; start more nodes, or allow an " +
		`unconfirmed backup of a survivor (docs/operations/recovery.md, "The majority is lost")`)
	// ErrConflict means that Backup or Prune gave up after repeated conflicts with other writers of
	// the archive.
	ErrConflict = errors.New("archive: another process keeps writing to it")
)

// DamageError reports a file that is missing, or does not have the content that was written.
type DamageError struct {
	// File is the file's name in the Storage.
	File string
	Err  error
}

func (e *DamageError) Error() string { return fmt.Sprintf("archive: file %s: %v", e.File, e.Err) }
func (e *DamageError) Unwrap() error { return e.Err }

// maxAttempts bounds how often a call starts over because of another writer, or of a trim.
const maxAttempts = 5

// timeOf converts an entry's time. The base of a new log has none.
func timeOf(nanoseconds int64) time.Time {
	if nanoseconds <= 0 {
		return time.Time{}
	}
	return time.Unix(0, nanoseconds).UTC()
}

// meter counts the bytes of one call for Options.Progress.
type meter struct {
	report func(Progress)
	Progress
}

func (a *Archive) newMeter(total int64) *meter {
	return &meter{report: a.opts.Progress, Progress: Progress{Total: total}}
}

func (m *meter) add(bytes int64) {
	m.Done += bytes
	if m.report != nil {
		m.report(m.Progress)
	}
}

// addTo is add for a group that need not be the current one.
func (m *meter) addTo(group string, bytes int64) {
	current := m.Group
	m.Group = group
	m.add(bytes)
	m.Group = current
}
