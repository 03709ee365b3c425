package backup

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/units"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/archive/remote"
)

// archiveFlags are the flags of a command that reads an archive's data.
type archiveFlags struct {
	identity string
	salvage  bool
}

func (f *archiveFlags) define(flags *flag.FlagSet) {
	f.defineIdentity(flags)
	f.defineSalvage(flags)
}

func (f *archiveFlags) defineIdentity(flags *flag.FlagSet) {
	flags.StringVar(&f.identity, "identity", "",
		"`file` with the private keys that decrypt the archive, as created by age-keygen")
}

func (f *archiveFlags) defineSalvage(flags *flag.FlagSet) {
	flags.BoolVar(&f.salvage, "salvage", false,
		"if one copy of the archive's manifest (its list of backups) is damaged, use the other copy")
}

// open returns the archive at a destination. progress may be nil.
func (f *archiveFlags) open(at string, progress *output.ProgressLine) (*archive.Archive, error) {
	decrypt, err := remote.Decrypt(f.identity)
	if err != nil {
		return nil, fmt.Errorf("--identity: %w", err)
	}
	return openArchive(at, archive.Options{Decrypt: decrypt, Salvage: f.salvage}, progress)
}

func openArchive(at string, opts archive.Options, progress *output.ProgressLine) (*archive.Archive, error) {
	storage, err := remote.Open(at)
	if err != nil {
		return nil, cli.Misuse("%v", err)
	}
	if progress != nil {
		opts.Progress = progress.Report
	}
	return archive.New(storage, opts), nil
}

// explainArchive adds advice to an error from reading the archive at a destination.
func explainArchive(at string, err error) error {
	switch {
	case errors.Is(err, archive.ErrEncrypted):
		return fmt.Errorf("%w; pass the file with its private key as --identity", err)
	case errors.Is(err, archive.ErrEmpty):
		return cli.Exit(cli.ExitNotFound, fmt.Errorf("%s: %w", at, err))
	case errors.Is(err, archive.ErrOutOfRange):
		return cli.Exit(cli.ExitNotFound, err)
	case errors.As(err, new(*archive.DamageError)):
		return fmt.Errorf("%w\nthe archive %s is damaged; \"backup verify\" names all such files, "+
			"and --salvage uses a manifest's intact copy", err, at)
	}
	return err
}

// CheckArchiveAsFile refuses an archive as the FILE of "backup" or "restore", and names the right command.
func CheckArchiveAsFile(v *cli.Verb, call *cli.Call) error {
	instead := map[string]string{"backup": "backup create", "restore": "backup restore"}[v.Name]
	if instead == "" || len(call.Args) == 0 {
		return nil
	}
	if _, err := os.Stat(filepath.Join(call.Args[0], "manifests")); err == nil ||
		strings.HasPrefix(call.Args[0], "s3://") {
		return cli.Misuse("expected a file, found an archive: use %q", instead)
	}
	return nil
}

// pointFlags select a past state by its time or revision.
type pointFlags struct {
	time     units.TimeValue
	revision uint64
}

func (f *pointFlags) define(flags *flag.FlagSet) {
	f.time.Define(flags, "time", "use the state at", "")
	flags.Uint64Var(&f.revision, "revision", 0, "use the state at this `revision` of the store")
}

// check refuses contradicting flags. Revision 0 is refused because it would mean the latest state.
func (f *pointFlags) check(call *cli.Call) error {
	switch {
	case call.AnyGiven("time") && call.AnyGiven("revision"):
		return cli.Misuse("expected --time or --revision, found both")
	case call.AnyGiven("revision") && (f.revision == 0 || f.revision >= 1<<63):
		return cli.Misuse("--revision can't be %d: expected a revision of the store, from 1 on", f.revision)
	}
	return nil
}

// listValue is a flag that may be repeated, and whose values may be separated by commas.
type listValue []string

func (v *listValue) String() string { return strings.Join(*v, ",") }

// Set adds values.
func (v *listValue) Set(text string) error {
	*v = append(*v, strings.Split(text, ",")...)
	return nil
}
