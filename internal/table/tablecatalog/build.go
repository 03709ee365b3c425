package tablecatalog

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
)

const (
	// buildsRecord has the last maxBuilds builds that have prepared or written the table, oldest first.
	buildsRecord = recordPrefix + "builds"
	maxBuilds    = 8
)

// Builds returns the BuildID of the latest programs that have prepared or written the table.
func (c Catalog) Builds() []string { return c.Fields[buildsRecord] }

// WithBuild returns a copy that has one more build.
func (c Catalog) WithBuild(id string) Catalog {
	builds := c.Builds()
	fields := map[string][]string{}
	maps.Copy(fields, c.Fields)
	fields[buildsRecord] = slices.Concat(builds[max(0, len(builds)+1-maxBuilds):], []string{id})
	c.Fields = fields
	return c
}

// BuildID identifies the code of this program, because Go functions can't be compared. It is a hash of the executable.
// If that can't be read, each process counts as a build of its own.
var BuildID = sync.OnceValue(func() string {
	sum, err := hashExecutable()
	if err != nil {
		return rand.Text()
	}
	return fmt.Sprintf("%x", sum[:12])
})

func hashExecutable() ([]byte, error) {
	file, err := openExecutable()
	if err != nil {
		return nil, err
	}
	defer file.Close()
	hash := sha256.New()
	_, err = io.Copy(hash, file)
	return hash.Sum(nil), err
}

func openExecutable() (*os.File, error) {
	// This is the running file even if a deployment has put another at its path.
	if file, err := fs.OpenFile("/proc/self/exe", os.O_RDONLY); err == nil {
		return file, nil
	}
	path, err := os.Executable()
	if err != nil {
		return nil, err
	}
	return fs.OpenFile(path, os.O_RDONLY)
}
