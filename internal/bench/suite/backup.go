package suite

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/report"
)

// changedKeys is how many keys are written between the full and the incremental backup.
const changedKeys = 10_000

// backups are the workloads of backups and restores.
func backups() []workload {
	archived := workload{
		Workload: describe("put-archived", "Durable put, archived continuously",
			"The workload put, while the cluster backs itself up to a directory on the same disk every 5 s.",
			report.ByWorkers, report.Rate),
		kinds: []load.Kind{load.Put, load.Backup}, shapes: []load.Shape{load.ThreeNodes, load.ThreeProcessesRemote},
		points: workers(256), keys: manyKeys, valueBytes: smallValue, mix: mix{{load.Put, 100}},
		setup: load.Setup{Archive: true}, long: true,
	}
	full := workload{
		Workload: describe("backup", "Backup and restore",
			"One node holds this many keys with 128-byte values: the time and peak memory of a full backup, the size "+
				"of the next one after 10,000 puts, and the time and peak memory until a restored node serves a read.",
			report.BySize, report.Duration),
		kinds: []load.Kind{load.Put, load.Txn, load.Backup}, shapes: []load.Shape{load.OneNode},
		points: sizes(1_000_000, 10_000_000), valueBytes: smallValue, fresh: true, long: true, measure: measureBackup,
	}
	file := full
	file.Workload = describe("backup-file", "Backup to a file, and restore",
		"As before, with a file of keys and values that is restored through the client port.",
		report.BySize, report.Duration)
	file.points, file.measure = sizes(1_000_000), measureBackupFile
	return []workload{archived, full, file}
}

// backupTargets are the ratios of backups on a system.
func backupTargets(system string, scale float64) []report.Target {
	put := func(workload string) report.Subject {
		return report.Subject{System: system, Workload: workload, Point: report.Point{Workers: 256}}
	}
	of := func(workload string, keys uint64) report.Subject {
		return report.Subject{System: system, Workload: workload, Point: report.Point{Size: scaled(keys, scale)}}
	}
	growth := func(what string, f report.Figure) report.Target {
		return report.Target{Title: what + " with ten times the keys",
			Of: of("backup", 10_000_000), Against: of("backup", 1_000_000), Figure: f}
	}
	return []report.Target{
		{Title: "put with archiving against put", Of: put("put-archived"), Against: put("put"),
			Figure: report.Rate},
		{Title: "restore time of a file against an archive's",
			Of: of("backup-file", 1_000_000), Against: of("backup", 1_000_000), Figure: report.RestoreTime},
		growth("incremental backup", report.IncrementalSize),
		growth("backup time", report.Duration),
		growth("restore time", report.RestoreTime),
		growth("memory of a backup", report.BackupMemory),
		growth("memory of a restore", report.RestoreMemory),
	}
}

// backupEpisode is one backup and its restore. at is where the backup is kept.
type backupEpisode struct {
	*cell
	point    report.Point
	cluster  load.Cluster
	archiver load.Archiver
	at       string
	values   map[string]float64
}

// timed records the duration and the peak memory of a step.
func (e *backupEpisode) timed(duration, memory report.Figure, step func() error) (err error) {
	peak := load.PeakMemory(func() {
		err = e.profile(e.point, "_"+string(duration), func() error {
			began := time.Now()
			err := step()
			e.values[string(duration)] = time.Since(began).Seconds() * 1e3
			return err
		})
	})
	if peak > 0 {
		e.values[string(memory)] = float64(peak)
	}
	return err
}

func (e *backupEpisode) fill(ctx context.Context, keys uint64) error {
	f := filler{cluster: e.cluster, keys: keys, batch: fillBatch, valueBytes: e.work.valueBytes, seed: e.Seed + keys}
	return f.fill(ctx)
}

// restoreFunc is a restoring method of load.Archiver.
type restoreFunc func(a load.Archiver, ctx context.Context, from, dir string, key []byte) (func() error, error)

// backUpAndRestore fills a store, backs it up, removes it, and restores it.
func (c *cell) backUpAndRestore(
	ctx context.Context, p report.Point, backUp func(*backupEpisode) error, restore restoreFunc,
) (m load.Measure, err error) {
	e := &backupEpisode{cell: c, point: p, at: filepath.Join(c.Dir, "backup"), values: map[string]float64{}}
	restored := filepath.Join(c.Dir, "restored")
	defer func() { err = errors.Join(err, os.RemoveAll(e.at), os.RemoveAll(restored)) }()
	if e.cluster, err = c.start(ctx, 1); err != nil {
		return m, err
	}
	var ok bool
	if e.archiver, ok = e.cluster.(load.Archiver); !ok {
		return m, errors.Join(load.ErrUnsupported, c.stop(e.cluster))
	}
	err = errors.Join(c.tell(message{Point: p, Doing: fmt.Sprintf("filling, %d", p.Size)}), e.fill(ctx, p.Size))
	if err == nil {
		err = backUp(e)
	}
	if err = errors.Join(err, c.stop(e.cluster)); err != nil {
		return m, err
	}
	var stop func() error
	err = e.timed(report.RestoreTime, report.RestoreMemory, func() (err error) {
		stop, err = restore(e.archiver, ctx, e.at, restored, load.AppendKey(nil, p.Size-1))
		return err
	})
	if err != nil {
		return m, fmt.Errorf("restoring: %w", err)
	}
	e.values["max_ms"] = e.values[string(report.Duration)]
	return load.Measure{Values: e.values}, stop()
}

func measureBackup(ctx context.Context, c *cell, p report.Point) (load.Measure, error) {
	return c.backUpAndRestore(ctx, p, func(e *backupEpisode) error {
		archive := func(size report.Figure) error {
			bytes, err := e.archiver.Archive(ctx, e.at)
			e.values[string(size)] = float64(bytes)
			return err
		}
		err := e.timed(report.Duration, report.BackupMemory, func() error { return archive(report.BackupSize) })
		if err != nil {
			return err
		}
		if err := e.fill(ctx, scaled(changedKeys, c.Scale)); err != nil {
			return err
		}
		return archive(report.IncrementalSize)
	}, load.Archiver.RestoreArchive)
}

func measureBackupFile(ctx context.Context, c *cell, p report.Point) (load.Measure, error) {
	return c.backUpAndRestore(ctx, p, func(e *backupEpisode) error {
		return e.timed(report.Duration, report.BackupMemory, func() error { return e.archiver.Dump(ctx, e.at) })
	}, load.Archiver.RestoreDump)
}
