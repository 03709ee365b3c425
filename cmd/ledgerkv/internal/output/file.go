package output

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

// ReplaceFile lets write fill a new file that only its owner can read, and gives that the name once it is complete
// and durable. Several processes may do so at once.
func ReplaceFile(name string, write func(*os.File) error) error {
	f, err := os.CreateTemp(filepath.Dir(name), filepath.Base(name)+".*.tmp")
	if err != nil {
		return err
	}
	err = write(f)
	if err == nil {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	if err == nil {
		err = fs.OS.Rename(f.Name(), name)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	if err := fs.SyncName(name); err != nil {
		return fmt.Errorf("%s is complete, but not durable: %w", name, err)
	}
	return nil
}
