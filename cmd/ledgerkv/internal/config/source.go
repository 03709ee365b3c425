package config

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
)

// Source is the location of a node's configuration.
type Source struct {
	// Dir is the node's data directory.
	Dir string
	// File is the value of --config. Default: FileName in Dir.
	File string
}

// Define declares the flag --config.
func (s *Source) Define(flags *flag.FlagSet) {
	flags.StringVar(&s.File, "config", "", "configuration `file` (default config.json in the data directory)")
}

// Path returns the name of the file.
func (s Source) Path() string { return cmp.Or(s.File, Path(s.Dir)) }

// Path returns the default name of the configuration file of a node's directory.
func Path(dir string) string { return filepath.Join(dir, FileName) }

// Load reads the configuration in a node's directory; see Source.Load.
func Load(dir string) (Config, error) { return Source{Dir: dir}.Load() }

// Save writes the configuration into a node's directory; see Source.Save.
func (c *Config) Save(dir string) error { return Source{Dir: dir}.Save(c) }

// Load reads the configuration. It fails with os.ErrNotExist if there is none. Defaults are not
// filled in.
func (s Source) Load() (Config, error) {
	var c Config
	path := s.Path()
	if info, err := os.Stat(s.Dir); err == nil && !info.IsDir() {
		return c, fmt.Errorf("%s is a file: expected the directory that holds %s", s.Dir, FileName)
	}
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return c, fmt.Errorf("%s is a directory: expected a configuration file", path)
	}
	f, err := fs.OpenFile(path, os.O_RDONLY)
	if to, linkErr := os.Readlink(path); errors.Is(err, os.ErrNotExist) && linkErr == nil {
		return c, fmt.Errorf("%s is a link to %s, which does not exist: is a disk not mounted?", path, to)
	}
	// Windows hides the extension.
	if _, other := os.Stat(path + ".txt"); errors.Is(err, os.ErrNotExist) && other == nil {
		return c, fmt.Errorf("%s does not exist, but %[1]s.txt does, probably named by an editor: rename it", path)
	}
	if err != nil {
		return c, fmt.Errorf("reading the configuration: %w", err)
	}
	defer f.Close()
	buffered := bufio.NewReaderSize(f, headBytes)
	head, _ := buffered.Peek(headBytes) // Decoding reads on, and reports an error that lasts.
	if isYAML(head) {
		return c, fmt.Errorf("%s: %w", path, errYAML)
	}
	if err := decodeStrict(text.NewReader(buffered), &c); err != nil {
		return c, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

// Resolve makes the paths of c's secret and certificates independent of the data directory, if the file is
// stored elsewhere. They are relative to the file.
func (s Source) Resolve(c *Config) error {
	if s.File == "" {
		return nil
	}
	base, err := filepath.Abs(filepath.Dir(s.File))
	if err != nil {
		return err
	}
	c.SecretFile = pathIn(base, c.SecretFile)
	if c.TLS != nil {
		*c.TLS = c.TLS.in(base)
	}
	return nil
}

// Save writes the configuration, and creates the file's directory if necessary. A crash leaves
// either the old file or the new one.
func (s Source) Save(c *Config) error {
	data, err := json.MarshalIndent(c, "", "  ")
	if err != nil {
		return err
	}
	if err := makeDir(filepath.Dir(s.Path())); err != nil {
		return err
	}
	aside := s.Path() + ".tmp"
	f, err := os.OpenFile(aside, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(append(data, '\n'))
	if err == nil {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err == nil {
		err = fs.OS.Rename(aside, s.Path())
	}
	if err == nil {
		err = fs.SyncName(s.Path())
	}
	return err
}

// makeDir durably creates a directory that everyone can read, unless it exists.
func makeDir(dir string) error {
	if _, err := os.Stat(dir); err == nil {
		return nil
	}
	// A crash that loses the name of a new parent would lose all that is below it.
	if parent := filepath.Dir(dir); parent != dir {
		if err := makeDir(parent); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return fs.SyncName(dir)
}
