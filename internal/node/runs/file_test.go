package runs

import (
	"encoding/binary"
	"hash/crc32"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestRunsFileKnowsItsHistory(t *testing.T) {
	written := runsFile{peers: []runMark{{directory: model.UUID{2}, run: 3}}, pending: []raft.GroupID{1, 9}}
	for run := range uint64(100) {
		written.own = appendRecent(written.own, runMark{directory: model.UUID{1}, run: run + 1, process: 7, step: 5},
			maxRuns)
	}
	raw := written.encode()
	f, err := decodeRunsFile(raw)
	require.NoError(t, err)
	require.Equal(t, written, f)
	require.Len(t, f.own, maxRuns)
	for n := range raw {
		_, err := decodeRunsFile(raw[:n])
		require.Error(t, err)
	}

	require.True(t, f.hasReached(runMark{run: 99, process: 7, step: 5}))
	require.True(t, f.hasReached(runMark{run: 3, process: 8}), "too old to tell")
	require.False(t, f.hasReached(runMark{run: 99, process: 7, step: 6}), "the run went on after the copy")
	require.False(t, f.hasReached(runMark{run: 99, process: 8}), "the copy was started since")
	require.False(t, f.hasReached(runMark{run: 101, process: 7}))
}

func TestTheLatestIntactRunsFileIsLoaded(t *testing.T) {
	atStep := func(step, generation uint64) []byte {
		return (&runsFile{own: []runMark{{run: 1, step: step}}, generation: generation}).encode()
	}
	outdate := func(name string) func(*disk.Disk) error {
		return func(d *disk.Disk) error { return fs.WriteFileAtomic(d, "/", name, atStep(3, 3)) }
	}
	released := atStep(9, 0)
	released = released[:len(released)-12] // It has no generation.
	released = binary.LittleEndian.AppendUint32(released, crc32.Checksum(released, runsCRC))
	for name, c := range map[string]struct {
		saves  uint64
		change func(*disk.Disk) error
		step   uint64
	}{
		"both are current":      {saves: 5, step: 5},
		"the first is newer":    {5, outdate("/RUNS2"), 5},
		"the second is newer":   {4, outdate("/RUNS"), 4},
		"the first is garbled":  {4, func(d *disk.Disk) error { return d.Flip("/RUNS", 20, 1) }, 4},
		"the second is garbled": {5, func(d *disk.Disk) error { return d.Flip("/RUNS2", 20, 1) }, 5},
		"the first was removed": {4, func(d *disk.Disk) error { return d.Remove("/RUNS") }, 0},
		"after a downgrade": {4, func(d *disk.Disk) error { return fs.WriteFileAtomic(d, "/", "/RUNS", released) },
			9},
	} {
		t.Run(name, func(t *testing.T) {
			d := disk.New(1)
			restart := func(step uint64) *runsCopies {
				copies := new(runsCopies)
				f, err := copies.load(&Options{FS: d, Dir: "/", Logger: slog.New(slog.DiscardHandler)})
				require.NoError(t, err)
				require.Equal(t, step, f.latest().step)
				return copies
			}
			copies := restart(0)
			for step := range c.saves {
				require.NoError(t, copies.save(atStep(step+1, copies.nextGeneration())))
			}
			if c.change != nil {
				require.NoError(t, c.change(d))
			}
			copies = restart(c.step)
			require.NoError(t, copies.save(atStep(20, copies.nextGeneration())))
			restart(20)
		})
	}
}

func TestALongRunsFileIsSavedInPlaceAndSurvivesAPowerCut(t *testing.T) {
	atStep := func(step uint64) []byte {
		return (&runsFile{own: []runMark{{run: 1, step: step}}, peers: make([]runMark, 40), generation: step}).encode()
	}
	load := func(d *disk.Disk) (*runsCopies, uint64) {
		copies := new(runsCopies)
		f, err := copies.load(&Options{FS: d, Dir: "/", Logger: slog.New(slog.DiscardHandler)})
		require.NoError(t, err)
		return copies, f.latest().step
	}
	for op, saved := 1, false; !saved; op++ {
		require.Less(t, op, 30, "the save needs a new file")
		d := disk.New(1)
		copies, _ := load(d)
		require.NoError(t, copies.save(atStep(1)))
		d.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpCreate}})
		d.CrashAt(d.Ops() + op)
		saved = copies.save(atStep(2)) == nil
		for seed := range uint64(20) {
			crashed := d.Crash(disk.Cut{Seed: seed})
			_, step := load(crashed)
			require.NotZero(t, step, "the marks are lost")
			if saved {
				require.EqualValues(t, 2, step)
			}
		}
	}
}
