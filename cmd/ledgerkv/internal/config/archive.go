package config

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive/remote"
)

// Options validates the settings, and returns them for a host. It does no I/O.
func (a Archive) Options() (kv.ArchiveOptions, error) {
	opts := kv.ArchiveOptions{
		Interval: time.Duration(a.Interval), SnapshotEvery: time.Duration(a.SnapshotEvery), Keep: time.Duration(a.Keep),
		RestoreIfEmpty: a.RestoreIfEmpty,
	}
	var faults []error
	check := func(key string, err error) {
		if err != nil {
			faults = append(faults, fmt.Errorf("archive.%s: %w", key, err))
		}
	}
	var err error
	switch {
	case a.To == "" && a.Interval == 0 && a.SnapshotEvery == 0 && a.Keep == 0 && len(a.Recipients) == 0 &&
		!a.RestoreIfEmpty && a.IdentityFile == "":
	case a.To == "":
		err = errors.New("expected a directory or a URL for the other settings of archive (--archive), found none")
	case !remote.IsURL(a.To) && !filepath.IsAbs(a.To):
		err = fmt.Errorf("expected an absolute path or a URL, found %q", a.To)
	default:
		opts.Storage, err = remote.Open(a.To)
	}
	check("to", err)
	opts.Encrypt, opts.KeyID, err = remote.Encrypt(a.Recipients...)
	check("recipients", err)
	if a.RestoreIfEmpty && len(a.Recipients) > 0 && a.IdentityFile == "" {
		check("identity_file", errors.New("restore_if_empty needs the private key of an encrypted archive, found none"))
	}
	if strings.Contains(strings.ToUpper(a.IdentityFile), "AGE-SECRET-KEY-") {
		check("identity_file", errors.New("expected the name of a file, found a private key"))
	}
	if opts.Interval != 0 && opts.Interval < minArchiveInterval {
		check("interval", fmt.Errorf("expected at least %v, found %v", minArchiveInterval, opts.Interval))
	}
	if opts.SnapshotEvery < 0 {
		check("snapshot_every", fmt.Errorf("expected no negative time, found %v", opts.SnapshotEvery))
	}
	if opts.Keep < 0 {
		check("keep", fmt.Errorf("expected no negative time, found %v", opts.Keep))
	}
	return opts, errors.Join(faults...)
}

// Load is Options with the private key. With RestoreIfEmpty, it refuses a key that could not restore what the node
// archives. Otherwise the node runs without the key, and only the restore of a group fails.
func (a Archive) Load(dir string) (kv.ArchiveOptions, error) {
	opts, err := a.Options()
	if err != nil || a.IdentityFile == "" {
		return opts, err
	}
	if !filepath.IsAbs(a.IdentityFile) {
		a.IdentityFile = filepath.Join(dir, a.IdentityFile)
	}
	if opts.Decrypt, err = remote.Decrypt(a.IdentityFile); err != nil {
		unreadable := fmt.Errorf("archive.identity_file: %w", err)
		if a.RestoreIfEmpty {
			return opts, unreadable
		}
		opts.Decrypt = func([]byte) ([]byte, error) { return nil, unreadable }
	}
	if opts.Encrypt == nil || !a.RestoreIfEmpty {
		return opts, nil
	}
	sample, err := opts.Encrypt(nil)
	if err != nil {
		return opts, err
	}
	if _, err := opts.Decrypt(sample); err != nil {
		return opts, fmt.Errorf("archive.identity_file: %s has no key for archive.recipients", a.IdentityFile)
	}
	return opts, nil
}

// minArchiveInterval is the limit of kv.ArchiveOptions.Interval.
const minArchiveInterval = 100 * time.Millisecond

// archiveFlags are the flags for Archive.
type archiveFlags struct {
	Archive
	keep, recipients string
}

func (f *archiveFlags) define(flags *flag.FlagSet) {
	flags.StringVar(&f.To, "archive", "",
		"back up continuously to this `destination`: a directory that all nodes share, or s3://BUCKET/PREFIX")
	flags.DurationVar((*time.Duration)(&f.Interval), "archive-interval", 0, "backup interval (default 5s)")
	flags.DurationVar((*time.Duration)(&f.SnapshotEvery), "archive-snapshot-every", 0,
		"archive a new snapshot of a changed group when its last one is this old (default 24h)")
	flags.StringVar(&f.keep, "archive-keep", "",
		"remove backups that are not needed to restore to a time within the last `duration`;\n"+
			"0 keeps all (default 0)")
	flags.StringVar(&f.recipients, "archive-recipients", "",
		"comma-separated public `keys` from age-keygen, with which to encrypt archived snapshots and logs")
}

func (f *archiveFlags) apply(a *Archive) (err error) {
	if f.keep != "" {
		if err := a.Keep.UnmarshalText([]byte(f.keep)); err != nil {
			return fmt.Errorf("--archive-keep: %w", err)
		}
	}
	a.Interval = cmp.Or(f.Interval, a.Interval)
	a.SnapshotEvery = cmp.Or(f.SnapshotEvery, a.SnapshotEvery)
	if f.recipients != "" {
		a.Recipients = strings.Split(strings.ReplaceAll(f.recipients, " ", ""), ",")
	}
	a.To = cmp.Or(f.To, a.To)
	if f.To != "" && !remote.IsURL(f.To) {
		a.To, err = filepath.Abs(f.To)
	}
	return err
}
