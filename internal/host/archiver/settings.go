package archiver

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file finds the settings with which backups succeed and a restore fails. They cause only a warning,
// because the node can serve with them.

const (
	// settingsRecheck is the time between checks while there is a warning.
	settingsRecheck = 10 * time.Minute
	keySample       = "a sample to check the keys of the archive"
)

// startSettingsCheck checks at once, again after the next backup, and then until nothing is wrong.
func (a *Archiver) startSettingsCheck() {
	began := time.Now()
	sample := a.encryptSample() // Encrypt need not be safe for concurrent use, so the job can't call it.
	warn := func(stored error) (found bool) {
		var reason string
		if err := errors.Join(a.checkLocation(), a.checkJoin(), a.checkSample(sample), stored); err != nil {
			reason = err.Error()
		}
		a.warn(&a.state.SettingsProblem, "a restore from the archive may fail", reason)
		return reason != ""
	}
	a.host.Go("check the archive's settings", func(ctx context.Context) error {
		warn(nil)
		// That backup creates the archive, or replaces the files of an earlier KeyID.
		// One with the time of the start may be the last backup of the previous run.
		for a.state.Last.Load() <= began.UnixNano() {
			if err := clock.Sleep(ctx, min(a.opts.Interval, defaultInterval)); err != nil {
				return err
			}
		}
		for warn(a.checkStoredKey(ctx)) {
			if err := clock.Sleep(ctx, settingsRecheck); err != nil {
				return err
			}
		}
		return nil
	})
}

func (a *Archiver) checkLocation() error {
	dir, ok := Unthrottled(a.opts.Storage).(interface{ CheckLocation(nodeDir string) error })
	if !ok {
		return nil
	}
	if n := a.host.Settings; n.FS == nil || n.FS == fs.OS {
		return dir.CheckLocation(n.Dir)
	}
	return dir.CheckLocation("")
}

// checkJoin reports a node that a restore would wait for in vain. One that is no seed may join afterwards.
func (a *Archiver) checkJoin() error {
	n := a.host.Settings
	advertisesSeed := func(p node.Peer) bool { return p.ID == n.ID && slices.Contains(n.Seeds, p.Address) }
	isSeed := slices.Contains(n.Seeds, n.Listen) || slices.ContainsFunc(n.Peers, advertisesSeed)
	if a.opts.RestoreIfEmpty && ((n.Join && isSeed) || n.Replace != "") {
		return errors.New("an automatic restore needs all seeds, but this one is set to join or replace; " +
			"remove that setting once the node has joined")
	}
	return nil
}

// encryptSample returns nil if there is nothing to check.
func (a *Archiver) encryptSample() []byte {
	if a.opts.Encrypt == nil || a.opts.Decrypt == nil {
		return nil
	}
	sample, err := a.opts.Encrypt([]byte(keySample))
	if err != nil {
		return nil // The backups report it.
	}
	return bytes.Clone(sample)
}

func (a *Archiver) checkSample(sample []byte) error {
	if sample == nil {
		return nil
	}
	var plain []byte
	err := fault.Call(func() (err error) {
		plain, err = a.opts.Decrypt(bytes.Clone(sample))
		return err
	})
	if err != nil {
		return fmt.Errorf("the option Archive.Decrypt does not reverse Archive.Encrypt: %w", err)
	}
	if string(plain) != keySample {
		return errors.New("the option Archive.Decrypt does not reverse Archive.Encrypt: it returns other data")
	}
	return nil
}

// checkStoredKey decrypts the start of one group's backup, to find a key that was changed without its KeyID.
// It leaves the storage's errors to the backups and their upkeep.
func (a *Archiver) checkStoredKey(ctx context.Context) error {
	if a.opts.Decrypt == nil {
		return nil
	}
	var failure atomic.Pointer[error]
	decrypt := func(stored []byte) ([]byte, error) {
		plain, err := a.opts.Decrypt(stored)
		if err != nil {
			failure.Store(&err)
		}
		return plain, err
	}
	readFirstFile(ctx, archive.New(a.storage, archive.Options{Decrypt: decrypt}))
	if err := failure.Load(); err != nil {
		return fmt.Errorf("the latest backup can't be decrypted (%w); after a change of keys, change KeyID too", *err)
	}
	return nil
}

// readFirstFile begins to read an encrypted archive as a restore would.
func readFirstFile(ctx context.Context, from *archive.Archive) {
	catalog, err := from.Open(ctx)
	if err != nil || !catalog.Encrypted {
		return
	}
	series := lastSeries(catalog)
	readers, err := series.Read(ctx, archive.Target{Group: FirstStore(series)})
	if err != nil {
		return
	}
	if readers[0].HasSnapshot {
		chunks := readers[0].Chunks(ctx)
		defer chunks.Close()
		_, _ = chunks.Next()
		return
	}
	for range readers[0].Records(ctx) {
		break
	}
}
