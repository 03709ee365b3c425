package archive

import (
	"maps"
	"path"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The files that a damaged index lists look like the leftovers of an interrupted backup.
func TestPruneRemovesNothingWhileAnIndexIsDamaged(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		f.history(1)
		time.Sleep(3 * maxRun)
		intact := f.disk.files
		indexes := 0
		for name := range intact {
			if path.Ext(name) != ".index" {
				continue
			}
			indexes++
			f.disk.files = maps.Clone(intact)
			harms["flip"](f.disk.files, name)
			pruned, err := f.Prune(t.Context(), time.Hour)
			require.Zero(t, pruned.Files)
			var damage *DamageError
			require.ErrorAs(t, err, &damage)
			require.Equal(t, name, damage.File)

			f.disk.files[name] = intact[name]
			f.verify()
		}
		require.Positive(t, indexes)
	})
}
