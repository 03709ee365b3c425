package archive

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// lateStorage lets all changes time out after the first few. They take effect in complete.
type lateStorage struct {
	*memory
	prompt int
	late   []func() error
}

func (s *lateStorage) change(apply func() error) error {
	s.mu.Lock()
	s.prompt--
	late := s.prompt < 0
	if late {
		s.late = append(s.late, apply)
	}
	s.mu.Unlock()
	if late {
		return context.DeadlineExceeded
	}
	return apply()
}

func (s *lateStorage) Put(ctx context.Context, name string, data []byte) error {
	data = bytes.Clone(data)
	return s.change(func() error { return s.memory.Put(ctx, name, data) })
}

func (s *lateStorage) Delete(ctx context.Context, name string) error {
	return s.change(func() error { return s.memory.Delete(ctx, name) })
}

func (s *lateStorage) complete(t *testing.T) {
	for _, apply := range s.late {
		require.NoError(t, apply())
	}
}

func TestLateChangesDamageNothing(t *testing.T) {
	interrupted := map[string]func(*fixture){
		"prune":    func(f *fixture) { _, _ = f.Prune(f.t.Context(), 0) },
		"snapshot": func(f *fixture) { _, _ = f.Backup(f.t.Context(), f, BackupOptions{SnapshotEvery: time.Second}) },
		"full":     func(f *fixture) { _, _ = f.Backup(f.t.Context(), f, BackupOptions{Full: true}) },
		"unreserved prune": func(f *fixture) {
			f.storage = unreserved{f.storage}
			_, _ = f.Prune(f.t.Context(), 0)
		},
	}
	for name, operation := range interrupted {
		for backups := range 3 {
			t.Run(fmt.Sprint(name, backups), func(t *testing.T) {
				atEveryStep(t, 2, func(t *testing.T, f *fixture, n int) bool {
					storage := &lateStorage{memory: f.disk, prompt: n - 1}
					f.storage = storage
					operation(f)
					f.storage = f.disk
					f.increments(backups)
					storage.complete(t)

					reader := *f
					reader.restart()
					reader.verify()
					if backups > 0 {
						reader.requireCurrent()
						f.store.base = len(f.store.records) // Entries that the archive forgets now leave a gap.
					}
					f.write(1)
					require.False(t, f.backup(BackupOptions{SkipCheck: true}).Groups[0].Gap)
					reader.requireCurrent()
					return len(storage.late) > 0
				})
			})
		}
	}
}
